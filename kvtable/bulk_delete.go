package kvtable

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file deletes many records in one transaction. Delete reads a range of a reference's index
// for each record, and a transaction has few of those. So DeleteMany may read one for many records.

// spareLookups is how many DeleteMany leaves to the rest of its cascade and of the transaction, if
// it can.
const spareLookups = 16 * parentsPerScan

// DeleteMany deletes the records with some IDs as Delete does, all of them or none. It passes over
// an ID that no record has. A record is not protected by one that goes with it.
//
// It fails with kv.ErrTooLarge if the records and their cascade take more writes than the
// transaction has left. If the scans do not suffice for each record, it reads each reference from
// the least ID to the greatest, with one scan for all IDs that have the same first part, such as a
// tenant. The transaction then also conflicts with changes of the references in between.
func (t *Table[T]) DeleteMany(tx *kv.Tx, ids ...Key) error {
	return publicError(t.core.deleteMany(tx, coreKeys(ids)))
}

// deleteMany may change the slice.
func (t *table) deleteMany(tx *kv.Tx, ids []coreKey) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	if len(ids) > tx.Room().Keys {
		return fmt.Errorf("%w: DeleteMany of %s has %d IDs, which are more than this transaction "+
			"can read; DeleteAll works in steps", kv.ErrTooLarge, t.title(), len(ids))
	}
	ids = slices.DeleteFunc(ids, coreKey.isTooLong)
	if len(ids) == 0 {
		return nil
	}
	s, err := t.readSchema(tx, t.keys.Record(ids[0].text))
	if err != nil {
		return err
	} else if err := t.mayWrite(s); err != nil {
		return err
	}
	c := newCascade(tx, nil)
	c.widens, c.room.lookups = true, math.MaxInt // childrenOfMany asks the transaction instead
	var missing []coreKey
	for some := range slices.Chunk(ids, readAtOnce) {
		records, err := t.readMany(tx, some)
		if err != nil {
			return err
		}
		for i, rec := range records {
			if rec == nil {
				missing = append(missing, some[i])
				continue
			} else if err := c.add(t, rec); err != nil {
				return err
			}
			t.seen.shapes.note(rec.ID)
		}
	}
	for _, id := range missing {
		if err := noteKey(t, id, false); err != nil {
			return err
		}
	}
	return c.carryOut()
}

// childrenOfMany returns the children of some records by as few ranges as the transaction needs.
func (c *cascade) childrenOfMany(l *link, parents []coreKey) (children, error) {
	left := parentsPerScan * c.tx.Room().Scans
	single, groups := parents, [][]coreKey(nil)
	if len(parents) > left-spareLookups {
		single, groups = byTenant(parents)
	}
	const forMarks = parentsPerScan
	if len(single)+parentsPerScan*len(groups)+forMarks > left {
		return nil, c.tooLarge()
	}
	return func(want int) iter.Seq2[hit, error] {
		var walks []iter.Seq2[hit, error]
		if single != nil {
			walks = append(walks, l.walk(c.tx, l.childrenOf(single), want))
		}
		for _, group := range groups {
			walks = append(walks, l.walkBetween(c.tx, group))
		}
		return func(yield func(hit, error) bool) {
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
func tenantOf(id coreKey) string {
	if parts := keypart.Split(id.text); len(parts) > 1 {
		return parts[0]
	}
	return ""
}

// byTenant returns the IDs of each tenant that has enough of them to be worth a scan, and the rest.
func byTenant(ids []coreKey) (rest []coreKey, groups [][]coreKey) {
	places := map[string]int{}
	for _, id := range ids {
		tenant := tenantOf(id)
		if _, known := places[tenant]; !known {
			places[tenant] = len(groups)
			groups = append(groups, nil)
		}
		groups[places[tenant]] = append(groups[places[tenant]], id)
	}
	isSmall := func(group []coreKey) bool { return len(group) <= parentsPerScan }
	for _, group := range groups {
		if isSmall(group) {
			rest = append(rest, group...)
		}
	}
	return rest, slices.DeleteFunc(groups, isSmall)
}

// walkBetween yields the children of some records of one tenant, in no order. It scans the entries
// from the least of the records to the greatest, and fetches only the children of these.
func (l *link) walkBetween(tx *kv.Tx, parents []coreKey) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		w := wideWalk{link: l, tx: tx, yield: yield, number: l.number, parents: map[string]bool{}}
		if err := w.run(parents); err != nil {
			yield(hit{}, err)
		}
	}
}

type wideWalk struct {
	*link
	tx      *kv.Tx
	yield   func(hit, error) bool
	number  int // of the index
	parents map[string]bool
}

func (w *wideWalk) run(parents []coreKey) error {
	keys := w.child.keys
	stored := make([]string, len(parents))
	for i, id := range parents {
		w.parents[id.text], stored[i] = true, keys.Stored(id.text)
	}
	tenant := keys.Stored(tenantOf(parents[0]))
	if w.declared != nil {
		number, marked, err := w.declared.readMarks(w.tx, span{prefix: tenant})
		if err != nil {
			return err
		}
		if w.number = number; !w.give(marked) {
			return nil
		}
	}
	base := keys.Entries(w.name)
	// In an entry, a space follows the key.
	between := kv.Between([]byte(base+slices.Min(stored)), []byte(base+slices.Max(stored)+"!"))
	var ids []coreKey
	for it, err := range w.tx.Scan([]byte(base+tenant), between, kv.KeysOnly()) {
		if err != nil {
			return err
		}
		if parent, id := format.ParsePlace(string(it.Key[len(base):])); w.parents[parent] {
			ids = append(ids, coreKey{id})
		}
		if len(ids) == readAtOnce {
			if more, err := w.fetch(ids); !more {
				return err
			}
			ids = ids[:0]
		}
	}
	_, err := w.fetch(ids)
	return err
}

func (w *wideWalk) fetch(ids []coreKey) (more bool, _ error) {
	records, err := w.child.readMany(w.tx, ids)
	return err == nil && w.give(records), err
}

// give yields those of some records that refer to one of the parents. They may be nil.
func (w *wideWalk) give(records []*record) (more bool) {
	for _, rec := range records {
		var keys []string
		if w.declared != nil {
			keys = w.declared.presentKeys(rec, w.number)
		} else if in := rec.In(w.number); in != nil {
			keys = in.Keys
		}
		i := slices.IndexFunc(keys, func(key string) bool { return w.parents[key] })
		if i >= 0 && !w.yield(hit{w.child.keys.Place(keys[i], rec.ID), rec}, nil) {
			return false
		}
	}
	return true
}
