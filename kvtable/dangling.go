package kvtable

import (
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file counts the orphans of a table, which refer to a record that does not exist, and tells
// kvctl of them.

// namedOrphans is how many IDs the log and kvctl get.
const namedOrphans = 5

// noteReferences tells kvctl which tables to have checked when it has changed this one.
func (t *table) noteReferences(ctx context.Context, n *kv.Node) error {
	var keys [][]byte
	for _, ref := range slices.Concat(t.refers, t.referrers) {
		keys = append(keys, t.keys.Reference(ref.table.name, ref.name))
	}
	if keys == nil {
		return nil
	}
	err := transact(ctx, n, func(tx *kv.Tx) error {
		items, err := tx.GetMany(keys)
		for i, it := range items {
			if !it.Exists() {
				tx.Set(keys[i], nil)
			}
		}
		return err
	})
	if errors.Is(err, kv.ErrFull) { // the program must start, to delete something
		return nil
	}
	return err
}

// countDangling is the part of Check for references. If kvctl has asked for a check before the
// count begins, it gets the result.
func (t *table) countDangling(ctx context.Context, n *kv.Node, count *int) error {
	if err := t.noteReferences(ctx, n); err != nil || t.refers == nil {
		return err
	}
	var request kv.Item
	err := persist(ctx, func() (err error) {
		request, err = lookUp(n.Reader(ctx, kv.Linearizable()), t.keys.Request())
		return err
	})
	if err != nil {
		return err
	}
	found, err := t.findOrphans(ctx, n)
	if err != nil {
		return err
	}
	*count = found.Count
	if found.Count > 0 {
		hook.NodeOf(n).Logger().Warn("records refer to records that do not exist", "table", t.name,
			"records", found.Count, "first", found.First)
	}
	if request.Exists() {
		found.Request = request.Version.String()
		// Without it, kvctl says that nobody has checked.
		_ = n.Set(ctx, t.keys.Orphans(), found.Encode(), kv.TTL(failureKept), kv.Reserved())
	}
	return nil
}

func (t *table) findOrphans(ctx context.Context, n *kv.Node) (found tableformat.Orphans, _ error) {
	p := t.progress(n, "check references")
	defer p.end()
	for left := (span{}); ; {
		var b batch
		var orphans []Key
		err := persist(ctx, func() (err error) {
			r := n.Reader(ctx, kv.Linearizable())
			if b, err = takeBatch(schema{}, t.walk(r, left, scanSize)); err != nil {
				return err
			}
			if orphans, err = t.orphansAmong(r, b.records); err != nil || orphans == nil {
				return err
			}
			orphans, err = t.confirmOrphans(ctx, n, orphans)
			return err
		})
		if err != nil || b.passed == 0 {
			return found, err
		}
		found.Count += len(orphans)
		for _, id := range orphans[:min(len(orphans), namedOrphans-len(found.First))] {
			found.First = append(found.First, id.quoted())
		}
		p.add(b.passed)
		left = left.after(b.last)
	}
}

// confirmOrphans looks at one moment, because a child and its parent may have gone together.
func (t *table) confirmOrphans(
	ctx context.Context, n *kv.Node, suspects []Key,
) (orphans []Key, err error) {
	err = n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
		records, err := t.readMany(tx, suspects)
		if err == nil {
			orphans, err = t.orphansAmong(tx, slices.DeleteFunc(records, isNil))
		}
		return err
	})
	return orphans, err
}

func (t *table) orphansAmong(r kv.Reader, records []*record) (orphans []Key, _ error) {
	if len(records) == 0 {
		return nil, nil
	}
	s, err := t.readSchema(r, t.keys.Record(records[0].ID))
	if err != nil {
		return nil, err
	}
	dangles := make([]bool, len(records))
	for _, ref := range t.refers {
		ids, parents, err := ref.parentsOf(r, s, records)
		if err != nil {
			return nil, err
		}
		exists := map[string]bool{"": true}
		for _, parent := range parents {
			exists[parent.ID] = true
		}
		for i, id := range ids {
			dangles[i] = dangles[i] || !exists[id.text]
		}
	}
	for i, rec := range records {
		if dangles[i] {
			orphans = append(orphans, Key{rec.ID})
		}
	}
	return orphans, nil
}
