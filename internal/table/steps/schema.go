package steps

import (
	"context"
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// CurrentSchema reads the copy of the schema in the partition of a prefix.
func CurrentSchema(ctx context.Context, n *kv.Node, t *table.Table, in table.Key) (s format.Schema, err error) {
	err = Persist(ctx, func() error {
		s, err = t.ReadSchema(n.Reader(ctx, kv.Linearizable()), t.Keys.Record(in.Text))
		return err
	})
	return s, err
}

func CurrentIndex(ctx context.Context, n *kv.Node, t *table.Table, name string) (x format.Index, err error) {
	err = Persist(ctx, func() error {
		x, err = t.ReadStoredIndex(n.Reader(ctx, kv.Linearizable()), name)
		return err
	})
	return x, err
}

// AdvanceIndex replaces an index in the schema, unless another process has changed it since it was read.
// If to has the number 0, it gets a new one.
func AdvanceIndex(ctx context.Context, n *kv.Node, t *table.Table, from, to format.Index) error {
	return Transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.ReadSchema(tx, t.Keys.Built(from.Name))
		if err != nil || s.Named(from.Name) != from {
			return err
		}
		t.Keys.Replace(tx, s, from, to)
		return nil
	})
}

// MendSchema replaces copies of the schema that a raw write has removed or changed. The copy that
// most shards have counts. A partitioned table without any gets its first schema.
func MendSchema(ctx context.Context, n *kv.Node, t *table.Table, always bool) error {
	return Transact(ctx, n, func(tx *kv.Tx) error {
		copies, err := tx.GetMany(t.Keys.Schemas())
		votes := map[string]int{}
		var best kv.Item
		for _, it := range copies {
			if it.Exists() {
				votes[string(it.Value)]++
				if votes[string(it.Value)] > votes[string(best.Value)] {
					best = it
				}
			}
		}
		if err == nil && !best.Exists() && t.Keys.Partitioned {
			if err = t.Keys.Create(tx); errors.Is(err, format.ErrLayout) {
				return t.OtherLayoutError()
			}
		}
		if err != nil || !best.Exists() {
			return err
		}
		s, err := t.ParseSchema(best)
		if err != nil || !always && votes[string(best.Value)] == len(copies) {
			return err
		}
		t.Keys.WriteSchema(tx, s)
		return nil
	})
}
