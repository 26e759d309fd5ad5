package cascade

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file updates the children that refer by ReferAll to the records of a cascade.

// update is a child as it is, and as it will be.
type update struct {
	table     *table.Table
	old, next *format.Record
}

// planDetaching plans the updates of the children that stay. The cascade must be complete, because
// a child that goes needs no update.
func (c *cascade) planDetaching() error {
	var planned map[RecordID]bool
	plan := func(l *table.Link, found children) error {
		if planned == nil {
			planned = map[RecordID]bool{}
		}
		for h, err := range found(0) {
			if err != nil {
				return err
			}
			child := RecordID{l.Child.Name, h.ID}
			if c.has(child) || planned[child] {
				continue
			}
			if err := c.detach(l.Child, h.Record, c.has); err != nil {
				return err
			}
			planned[child] = true
		}
		return nil
	}
	for _, part := range c.parts {
		if err := c.visitChildren(part, new(int), (*table.Link).Detaches, plan); err != nil {
			return err
		}
	}
	return nil
}

// detach plans the update that takes all parents which go out of a child, if it has any.
func (c *cascade) detach(t *table.Table, old *format.Record, goes func(RecordID) bool) error {
	d, changed, err := removeParents(t, old, goes)
	if err != nil {
		return err
	}
	if !changed {
		return nil
	}
	s, err := t.ReadSchema(c.tx, t.Keys.Record(old.ID))
	if err != nil {
		return err
	}
	next, err := t.Successor(c.tx, s, old, d)
	if err != nil {
		return err
	}
	if err := t.CheckParents(c.tx, s, old, d); err != nil {
		return err
	}
	t.Search.MakeRoom(s, &next)
	r := c.roots
	becomesRoot := r != nil && r.table.Name == t.Name &&
		r.matches(s, r.whole, &next) && !r.matches(s, r.whole, old)
	if becomesRoot {
		return fmt.Errorf("%w: detach would move a record of %s into the query of DeleteAll, "+
			"which would then delete it too; list the records first, and delete them by their IDs",
			kv.ErrInvalid, t.Title())
	}
	c.updates = append(c.updates, update{t, old, &next})
	// The keys of both are an upper bound for those that change.
	oldWrites, oldBytes := old.CostOfDeletion(s)
	writes, bytes := next.CostOfDeletion(s)
	return c.spend(cost{writes: oldWrites + writes, bytes: oldBytes + 2*bytes + len(next.Data)})
}

// removeParents returns the value of a record without the parents that go.
func removeParents(
	t *table.Table, old *format.Record, goes func(RecordID) bool,
) (d table.Draft, changed bool, _ error) {
	v, err := t.Decode(old)
	if err != nil {
		return d, false, err
	}
	had := make([][]string, len(t.References))
	for i, ref := range t.References {
		had[i] = ref.KeysOf(v)
	}
	for i, ref := range t.References {
		for _, id := range had[i] {
			if ref.Detach != nil && goes(RecordID{ref.To.Name, id}) {
				ref.Detach(v, table.Key{Text: id})
				changed = true
			}
		}
	}
	if !changed {
		return d, false, nil
	}
	d, err = t.Encode(v)
	if err != nil {
		return d, false, err
	}
	if d.ID.Text != old.ID {
		return d, false, fmt.Errorf("%w: detach would change the ID of a record of %s",
			kv.ErrInvalid, t.Title())
	}
	for i, ref := range t.References {
		for _, id := range d.Keys[ref.Position] {
			if !goes(RecordID{ref.To.Name, id}) {
				continue
			}
			if ref.Detach != nil || !slices.Contains(had[i], id) {
				return d, false, fmt.Errorf("%w: after detach, a record of %s refers by %q to "+
					"record %.200s of %s, which is being deleted", kv.ErrInvalid, t.Title(),
					ref.Name, table.Key{Text: id}.Quoted(), ref.To.Title())
			}
		}
	}
	return d, true, nil
}

// writeUpdates writes the detached children. It checks all of them before it writes the first.
func (c *cascade) writeUpdates() error {
	if len(c.updates) == 0 {
		return nil
	}
	claims := map[string]string{}
	for _, u := range c.updates {
		if err := u.check(c.tx, claims); err != nil {
			return err
		}
	}
	for _, u := range c.updates {
		change, err := u.change(c.tx)
		if err != nil {
			return err
		}
		if err := change.Write(c.tx); err != nil {
			return err
		}
		if err := u.table.FlagMigrations(c.tx, change.Schema, u.old, u.next); err != nil {
			return err
		}
		if u.next.Indexed.Marked() { // as in Table.Write
			table.DoorOf(c.tx).Notes().Clear()
		}
	}
	return nil
}

// change returns the writes of the update. It reads the schema anew, because the mark of an earlier
// update may have changed it.
func (u update) change(tx *kv.Tx) (format.Change, error) {
	s, err := u.table.ReadSchema(tx, u.table.Keys.Record(u.old.ID))
	if err != nil {
		return format.Change{}, err
	}
	return format.Change{Layout: u.table.Keys, Schema: s, Old: u.old, Next: u.next,
		Reserved: true}, nil
}

// check fails if the write would. claims has the IDs that earlier updates put into claims.
func (u update) check(tx *kv.Tx, claims map[string]string) error {
	t := u.table
	change, err := u.change(tx)
	if err != nil {
		return err
	}
	taken := func(index, key, holder string) error {
		ids := []table.Key{{Text: holder}, {Text: u.old.ID}}
		return &table.TakenError{Table: t.Name, Index: index,
			Duplicates: []table.Duplicate{{Key: table.Key{Text: key}, IDs: ids}}}
	}
	err = change.Check(tx)
	if e, ok := errors.AsType[*format.TakenError](err); ok {
		return taken(e.Index, e.Key, e.Holder)
	}
	if errors.Is(err, format.ErrExpires) || errors.Is(err, format.ErrFormat) {
		return fmt.Errorf("%w: a record of %s cannot be detached: %w",
			table.ErrSchema, t.Title(), err)
	}
	if err != nil {
		return err
	}
	for _, x := range change.Schema.Indexes {
		in := u.next.In(x.Number)
		if in == nil || !in.Claimed {
			continue
		}
		for _, key := range in.Keys {
			claim := string(t.Keys.Claim(x.Name, key))
			if holder, claimed := claims[claim]; claimed {
				return taken(x.Name, key, holder)
			}
			claims[claim] = u.old.ID
		}
	}
	return nil
}
