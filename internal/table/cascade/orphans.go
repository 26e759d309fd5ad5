package cascade

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file counts the orphans of a table, which refer to a record that does not exist, and tells
// kvctl of them.

// namedOrphans is how many IDs the log and kvctl get.
const namedOrphans = 5

// orphansKept is how long kvctl can read the count.
const orphansKept = time.Hour

// CountOrphans is the part of Check for references. If kvctl has asked for a check before the
// count begins, it gets the result.
func CountOrphans(
	ctx context.Context, n *kv.Node, t *table.Table, pace steps.Pace, count *int,
) error {
	if t.References == nil {
		return nil
	}
	var request kv.Item
	err := steps.Persist(ctx, func() (err error) {
		request, err = table.LookUp(n.Reader(ctx, kv.Linearizable()), t.Keys.Request())
		return err
	})
	if err != nil {
		return err
	}
	found, err := FindOrphans(ctx, n, t, pace)
	if err != nil {
		return err
	}
	*count = found.Count
	if found.Count > 0 {
		hook.NodeOf(n).Logger().Warn("records refer to records that do not exist", "table", t.Name,
			"records", found.Count, "first", found.First)
	}
	if request.Exists() {
		found.Request = request.Version.String()
		// Without it, kvctl says that nobody has checked.
		_ = n.Set(ctx, t.Keys.Orphans(), found.Encode(), kv.TTL(orphansKept), kv.Reserved())
	}
	return nil
}

// FindOrphans scans the table at a pace, counts its orphans, and names the first of them.
func FindOrphans(
	ctx context.Context, n *kv.Node, t *table.Table, pace steps.Pace,
) (found format.Orphans, _ error) {
	p := steps.NewProgress(n, t, "check references")
	defer p.End()
	for left := (table.Span{}); ; {
		began := clock.Start()
		var b batch
		var orphans []table.Key
		err := steps.Persist(ctx, func() (err error) {
			r := n.Reader(ctx, kv.Linearizable())
			b, err = takeBatch(format.Schema{}, t.Walk(r, left, steps.ScanSize))
			if err != nil {
				return err
			}
			orphans, err = orphansAmong(r, t, b.records)
			if err != nil {
				return err
			}
			if orphans == nil {
				return nil
			}
			orphans, err = confirmOrphans(ctx, n, t, orphans)
			return err
		})
		if err != nil {
			return found, err
		}
		if b.passed == 0 {
			return found, nil
		}
		found.Count += len(orphans)
		for _, id := range orphans[:min(len(orphans), namedOrphans-len(found.First))] {
			found.First = append(found.First, id.Quoted())
		}
		p.Add(b.passed)
		left = left.After(b.last)
		if !steps.Sleep(ctx, pace.RestAfter(began)) {
			return found, ctx.Err()
		}
	}
}

// confirmOrphans returns the suspects that are orphans. It reads each with its parents at one
// moment, because a child and its parent may have gone together.
func confirmOrphans(
	ctx context.Context, n *kv.Node, t *table.Table, suspects []table.Key,
) (orphans []table.Key, _ error) {
	for some := range slices.Chunk(suspects, steps.Size) { // each may have 256 parents to read
		var confirmed []table.Key
		err := n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
			records, err := t.ReadExisting(tx, some)
			if err != nil {
				return err
			}
			confirmed, err = orphansAmong(tx, t, records)
			return err
		})
		if err != nil {
			return nil, err
		}
		orphans = append(orphans, confirmed...)
	}
	return orphans, nil
}

// orphansAmong returns the IDs of the records that have a parent which r does not find.
func orphansAmong(
	r kv.Reader, t *table.Table, records []*format.Record,
) (orphans []table.Key, _ error) {
	if len(records) == 0 {
		return nil, nil
	}
	s, err := t.ReadSchema(r, t.Keys.Record(records[0].ID))
	if err != nil {
		return nil, err
	}
	dangles := make([]bool, len(records))
	for _, ref := range t.References {
		children := map[table.Key][]int{} // their places in records, by the ID of the parent
		for i, rec := range records {
			for _, id := range ref.ParentsOf(s, rec) {
				children[table.Key{Text: id}] = append(children[table.Key{Text: id}], i)
			}
		}
		parents, err := ref.To.ReadSlim(r, slices.Collect(maps.Keys(children)))
		if err != nil {
			return nil, err
		}
		for _, parent := range parents {
			delete(children, table.Key{Text: parent.ID})
		}
		for _, places := range children {
			for _, i := range places {
				dangles[i] = true
			}
		}
	}
	for i, rec := range records {
		if dangles[i] {
			orphans = append(orphans, table.Key{Text: rec.ID})
		}
	}
	return orphans, nil
}
