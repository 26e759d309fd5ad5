package kvtable

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file updates the children that refer by ReferAll to the records of a cascade.

// update is a child as it is, and as it will be.
type update struct {
	table     *table
	old, next *record
}

// planDetaching comes when the cascade is complete, because a child that goes needs no update.
func (c *cascade) planDetaching() error {
	var planned map[recordID]bool
	plan := func(l *link, found children) error {
		if planned == nil {
			planned = map[recordID]bool{}
		}
		for h, err := range found(0) {
			if err != nil {
				return err
			}
			child := recordID{l.child.name, h.ID}
			if c.has(child) || planned[child] {
				continue
			} else if err := c.detach(l.child, h.record, c.has); err != nil {
				return err
			}
			planned[child] = true
		}
		return nil
	}
	for _, part := range c.parts {
		if err := c.seek(part, new(int), (*link).detaches, plan); err != nil {
			return err
		}
	}
	return nil
}

// detach plans the update that takes all parents which go out of a child, if it has any.
func (c *cascade) detach(t *table, old *record, goes func(recordID) bool) error {
	d, changed, err := t.detached(old, goes)
	if err != nil || !changed {
		return err
	}
	s, err := t.readSchema(c.tx, t.keys.Record(old.ID))
	if err != nil {
		return err
	}
	next, err := t.successor(c.tx, s, old, d)
	if err != nil {
		return err
	} else if err := t.checkParents(c.tx, s, old, d); err != nil {
		return err
	}
	t.search.makeRoom(s, &next)
	if r := c.roots; r != nil && r.table.name == t.name &&
		r.matches(s, r.whole, &next) && !r.matches(s, r.whole, old) {
		return fmt.Errorf("%w: detach would move a record of %s into the query of DeleteAll, which "+
			"would then delete it too; list the records first, and delete them by their IDs",
			kv.ErrInvalid, t.title())
	}
	c.updates = append(c.updates, update{t, old, &next})
	// The keys of both are an upper bound for those that change.
	oldWrites, oldBytes := old.CostOfDeletion(s)
	writes, bytes := next.CostOfDeletion(s)
	return c.spend(cost{writes: oldWrites + writes, bytes: oldBytes + 2*bytes + len(next.Data)})
}

// detached returns the value of a record without the parents that go.
func (t *table) detached(old *record, goes func(recordID) bool) (d draft, changed bool, _ error) {
	v, err := t.decode(old)
	if err != nil {
		return d, false, err
	}
	had := make([][]string, len(t.refers))
	for i, ref := range t.refers {
		had[i] = ref.keysOf(v)
	}
	for i, ref := range t.refers {
		for _, id := range had[i] {
			if ref.detach != nil && goes(recordID{ref.to.name, id}) {
				ref.detach(v, coreKey{id})
				changed = true
			}
		}
	}
	if !changed {
		return d, false, nil
	} else if d, err = t.encode(v); err != nil {
		return d, false, err
	} else if d.id.text != old.ID {
		return d, false, fmt.Errorf("%w: detach would change the ID of a record of %s",
			kv.ErrInvalid, t.title())
	}
	for i, ref := range t.refers {
		for _, id := range d.keys[ref.place] {
			if goes(recordID{ref.to.name, id}) && (ref.detach != nil || !slices.Contains(had[i], id)) {
				return d, false, fmt.Errorf("%w: after detach, a record of %s refers by %q to "+
					"record %.200s of %s, which is being deleted", kv.ErrInvalid, t.title(), ref.name,
					coreKey{id}.quoted(), ref.to.title())
			}
		}
	}
	return d, true, nil
}

// writeUpdates checks all updates before it writes the first.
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
		} else if err := change.Write(c.tx); err != nil {
			return err
		}
		if u.next.Indexed.Marked() { // as in table.write
			doorOf(c.tx).Notes().Clear()
		}
	}
	return nil
}

// change reads the schema anew, because the mark of an earlier update may have changed it.
func (u update) change(tx *kv.Tx) (format.Change, error) {
	s, err := u.table.readSchema(tx, u.table.keys.Record(u.old.ID))
	return format.Change{Layout: u.table.keys, Schema: s, Old: u.old, Next: u.next,
		Reserved: true}, err
}

// check fails if the write would. claims has the IDs that earlier updates put into claims.
func (u update) check(tx *kv.Tx, claims map[string]string) error {
	t := u.table
	change, err := u.change(tx)
	if err != nil {
		return err
	}
	taken := func(index, key, holder string) error {
		return &coreTakenError{Table: t.name, Index: index,
			Duplicates: []coreDuplicate{{coreKey{key}, []coreKey{{holder}, {u.old.ID}}}}}
	}
	err = change.Check(tx)
	if e, ok := errors.AsType[*format.TakenError](err); ok {
		return taken(e.Index, e.Key, e.Holder)
	} else if errors.Is(err, format.ErrExpires) || errors.Is(err, format.ErrFormat) {
		return fmt.Errorf("%w: a record of %s cannot be detached: %w", ErrSchema, t.title(), err)
	} else if err != nil {
		return err
	}
	for _, x := range change.Schema.Indexes {
		in := u.next.In(x.Number)
		if in == nil || !in.Claimed {
			continue
		}
		for _, key := range in.Keys {
			claim := string(t.keys.Claim(x.Name, key))
			if holder, claimed := claims[claim]; claimed {
				return taken(x.Name, key, holder)
			}
			claims[claim] = u.old.ID
		}
	}
	return nil
}
