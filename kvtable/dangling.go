package kvtable

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// This file counts the orphans of a table, which refer to a record that does not exist, and tells
// kvctl of them.

// namedOrphans is how many IDs the log and kvctl get.
const namedOrphans = 5

// orphansKept is how long kvctl can read the count.
const orphansKept = time.Hour

// countDangling is the part of Check for references. If kvctl has asked for a check before the
// count begins, it gets the result.
func (t *table) countDangling(ctx context.Context, n *kv.Node, pace pace, count *int) error {
	if t.refers == nil {
		return nil
	}
	var request kv.Item
	err := persist(ctx, func() (err error) {
		request, err = lookUp(n.Reader(ctx, kv.Linearizable()), t.keys.Request())
		return err
	})
	if err != nil {
		return err
	}
	found, err := t.findOrphans(ctx, n, pace)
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
		_ = n.Set(ctx, t.keys.Orphans(), found.Encode(), kv.TTL(orphansKept), kv.Reserved())
	}
	return nil
}

func (t *table) findOrphans(
	ctx context.Context, n *kv.Node, pace pace,
) (found format.Orphans, _ error) {
	p := t.progress(n, "check references")
	defer p.end()
	for left := (span{}); ; {
		began := clock.Start()
		var b batch
		var orphans []coreKey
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
		if !sleep(ctx, pace.restAfter(began)) {
			return found, ctx.Err()
		}
	}
}

// confirmOrphans looks at one moment, because a child and its parent may have gone together.
func (t *table) confirmOrphans(
	ctx context.Context, n *kv.Node, suspects []coreKey,
) (orphans []coreKey, _ error) {
	for some := range slices.Chunk(suspects, stepSize) { // each may have 256 parents to read
		var confirmed []coreKey
		if err := n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
			records, err := t.readExisting(tx, some)
			if err == nil {
				confirmed, err = t.orphansAmong(tx, records)
			}
			return err
		}); err != nil {
			return nil, err
		}
		orphans = append(orphans, confirmed...)
	}
	return orphans, nil
}

func (t *table) orphansAmong(r kv.Reader, records []*record) (orphans []coreKey, _ error) {
	if len(records) == 0 {
		return nil, nil
	}
	s, err := t.readSchema(r, t.keys.Record(records[0].ID))
	if err != nil {
		return nil, err
	}
	dangles := make([]bool, len(records))
	for _, ref := range t.refers {
		children := map[coreKey][]int{} // their places in records, by the ID of the parent
		for i, rec := range records {
			for _, id := range ref.parentsOf(s, rec) {
				children[coreKey{id}] = append(children[coreKey{id}], i)
			}
		}
		parents, err := ref.to.readSlim(r, slices.Collect(maps.Keys(children)))
		if err != nil {
			return nil, err
		}
		for _, parent := range parents {
			delete(children, coreKey{parent.ID})
		}
		for _, places := range children {
			for _, i := range places {
				dangles[i] = true
			}
		}
	}
	for i, rec := range records {
		if dangles[i] {
			orphans = append(orphans, coreKey{rec.ID})
		}
	}
	return orphans, nil
}
