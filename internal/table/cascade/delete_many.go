package cascade

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file deletes many records in one transaction. Delete reads a range of a reference's index
// for each record, and a transaction has few of those. So DeleteMany may read one for many records.

// spareLookups is how many lookups DeleteMany leaves to the rest of its cascade and of the
// transaction, if it can.
const spareLookups = 16 * parentsPerScan

// DeleteMany deletes some records and their cascade in a transaction. It may change the slice.
func DeleteMany(tx *kv.Tx, t *table.Table, ids []table.Key) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	if len(ids) > tx.Room().Keys {
		return fmt.Errorf("%w: DeleteMany of %s has %d IDs, which are more than this transaction "+
			"can read; DeleteAll works in steps", kv.ErrTooLarge, t.Title(), len(ids))
	}
	ids = slices.DeleteFunc(ids, table.Key.IsTooLong)
	if len(ids) == 0 {
		return nil
	}
	s, err := t.ReadSchema(tx, t.Keys.Record(ids[0].Text))
	if err != nil {
		return err
	}
	if err := t.MayWrite(s); err != nil {
		return err
	}
	c := newCascade(tx, nil)
	c.isDeleteMany = true
	c.room.lookups = math.MaxInt // childrenOfMany asks the transaction instead
	var missing []table.Key
	for some := range slices.Chunk(ids, table.ReadAtOnce) {
		records, err := t.ReadMany(tx, some)
		if err != nil {
			return err
		}
		for i, rec := range records {
			if rec == nil {
				missing = append(missing, some[i])
				continue
			}
			if err := c.add(t, rec); err != nil {
				return err
			}
			t.Seen.Shapes.Note(rec.ID)
		}
	}
	for _, id := range missing {
		if err := table.NoteKey(t, id, false); err != nil {
			return err
		}
	}
	return c.carryOut()
}

// childrenOfMany returns the children of some records by as few ranges as the transaction needs.
func (c *cascade) childrenOfMany(l *table.Link, parents []table.Key) (children, error) {
	left := parentsPerScan * c.tx.Room().Scans
	single := parents
	var groups [][]table.Key
	if len(parents) > left-spareLookups {
		single, groups = byTenant(parents)
	}
	const forMarks = parentsPerScan
	if len(single)+parentsPerScan*len(groups)+forMarks > left {
		return nil, c.tooLarge()
	}
	return func(want int) iter.Seq2[table.Hit, error] {
		var walks []iter.Seq2[table.Hit, error]
		if single != nil {
			walks = append(walks, l.Walk(c.tx, l.ChildrenOf(single), want))
		}
		for _, group := range groups {
			walks = append(walks, walkBetween(c.tx, l, group))
		}
		return func(yield func(table.Hit, error) bool) {
			for _, walk := range walks {
				for h, err := range walk {
					if !yield(h, err) || err != nil {
						return
					}
				}
			}
		}
	}, nil
}

// tenantOf returns the first part of an ID, or "" if that is all.
func tenantOf(id table.Key) string {
	if parts := keypart.Split(id.Text); len(parts) > 1 {
		return parts[0]
	}
	return ""
}

// byTenant returns the IDs of each tenant that has enough of them to be worth a scan, and the rest.
func byTenant(ids []table.Key) (rest []table.Key, groups [][]table.Key) {
	places := map[string]int{}
	for _, id := range ids {
		tenant := tenantOf(id)
		if _, known := places[tenant]; !known {
			places[tenant] = len(groups)
			groups = append(groups, nil)
		}
		groups[places[tenant]] = append(groups[places[tenant]], id)
	}
	isSmall := func(group []table.Key) bool { return len(group) <= parentsPerScan }
	for _, group := range groups {
		if isSmall(group) {
			rest = append(rest, group...)
		}
	}
	return rest, slices.DeleteFunc(groups, isSmall)
}

// walkBetween yields the children of some records of one tenant, in no order. It scans the entries
// from the least of the records to the greatest, and fetches only the children of these.
func walkBetween(tx *kv.Tx, l *table.Link, parents []table.Key) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		w := wideWalk{Link: l, tx: tx, yield: yield, number: l.Number, parents: map[string]bool{}}
		if err := w.run(parents); err != nil {
			yield(table.Hit{}, err)
		}
	}
}

// wideWalk is the state of one walkBetween.
type wideWalk struct {
	*table.Link
	tx      *kv.Tx
	yield   func(table.Hit, error) bool
	number  int // of the index
	parents map[string]bool
}

func (w *wideWalk) run(parents []table.Key) error {
	keys := w.Child.Keys
	stored := make([]string, len(parents))
	for i, id := range parents {
		w.parents[id.Text] = true
		stored[i] = keys.Stored(id.Text)
	}
	tenant := keys.Stored(tenantOf(parents[0]))
	if w.Declared != nil {
		number, marked, err := w.Declared.ReadMarks(w.tx, table.Span{Prefix: tenant})
		if err != nil {
			return err
		}
		w.number = number
		if !w.yieldChildren(marked) {
			return nil
		}
	}
	base := keys.Entries(w.Name)
	// In an entry, a space follows the key.
	between := kv.Between([]byte(base+slices.Min(stored)), []byte(base+slices.Max(stored)+"!"))
	var ids []table.Key
	for it, err := range w.tx.Scan([]byte(base+tenant), between, kv.KeysOnly()) {
		if err != nil {
			return err
		}
		if parent, id := format.ParsePlace(string(it.Key[len(base):])); w.parents[parent] {
			ids = append(ids, table.Key{Text: id})
		}
		if len(ids) == table.ReadAtOnce {
			more, err := w.fetch(ids)
			if err != nil {
				return err
			}
			if !more {
				return nil
			}
			ids = ids[:0]
		}
	}
	_, err := w.fetch(ids)
	return err
}

// fetch reads some records, and yields the children among them. It reports whether to go on.
func (w *wideWalk) fetch(ids []table.Key) (more bool, _ error) {
	records, err := w.Child.ReadMany(w.tx, ids)
	if err != nil {
		return false, err
	}
	return w.yieldChildren(records), nil
}

// yieldChildren yields those of some records that refer to one of the parents. A record may be nil.
func (w *wideWalk) yieldChildren(records []*format.Record) (more bool) {
	for _, rec := range records {
		var keys []string
		if w.Declared != nil {
			keys = w.Declared.PresentKeys(rec, w.number)
		} else if in := rec.In(w.number); in != nil {
			keys = in.Keys
		}
		i := slices.IndexFunc(keys, func(key string) bool { return w.parents[key] })
		if i < 0 {
			continue
		}
		hit := table.Hit{Place: w.Child.Keys.Place(keys[i], rec.ID), Record: rec}
		if !w.yield(hit, nil) {
			return false
		}
	}
	return true
}
