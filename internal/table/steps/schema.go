package steps

import (
	"context"
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// CurrentSchema reads the copy of the schema in the partition of a prefix.
func CurrentSchema(
	ctx context.Context, n *kv.Node, t *table.Table, in table.Key,
) (s format.Schema, err error) {
	err = Persist(ctx, func() error {
		s, err = t.ReadSchema(n.Reader(ctx, kv.Linearizable()), t.Keys.Record(in.Text))
		return err
	})
	return s, err
}

// CurrentIndex reads the state of an index from the schema.
func CurrentIndex(
	ctx context.Context, n *kv.Node, t *table.Table, name string,
) (x format.Index, err error) {
	err = Persist(ctx, func() error {
		x, err = t.ReadStoredIndex(n.Reader(ctx, kv.Linearizable()), name)
		return err
	})
	return x, err
}

// AdvanceIndex replaces an index in the schema, unless another process has changed it since it was
// read. If to has the number 0, it gets a new one.
func AdvanceIndex(ctx context.Context, n *kv.Node, t *table.Table, from, to format.Index) error {
	return Transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.ReadSchema(tx, t.Keys.Built(from.Name))
		if err != nil {
			return err
		}
		if s.Named(from.Name) != from {
			return nil
		}
		t.Keys.Replace(tx, s, from, to)
		return nil
	})
}

// MendSchema replaces copies of the schema that a raw write has removed or changed. The copy that
// most shards have counts. A partitioned table without any gets its first schema. With always, it
// writes the copies even if all agree.
func MendSchema(ctx context.Context, n *kv.Node, t *table.Table, always bool) error {
	return Transact(ctx, n, func(tx *kv.Tx) error {
		copies, err := tx.GetMany(t.Keys.Schemas())
		if err != nil {
			return err
		}
		best, votes := mostCommon(copies)
		if !best.Exists() {
			return createSchema(tx, t)
		}
		s, err := t.ParseSchema(best)
		if err != nil {
			return err
		}
		if always || votes < len(copies) {
			t.Keys.WriteSchema(tx, s)
		}
		return nil
	})
}

// mostCommon returns a copy with the value that most copies have, and how many have it. It returns
// the zero Item if none exists.
func mostCommon(copies []kv.Item) (best kv.Item, count int) {
	votes := map[string]int{}
	for _, it := range copies {
		if !it.Exists() {
			continue
		}
		votes[string(it.Value)]++
		if votes[string(it.Value)] > votes[string(best.Value)] {
			best = it
		}
	}
	return best, votes[string(best.Value)]
}

// createSchema writes the first schema of a partitioned table. Any other table needs none.
func createSchema(tx *kv.Tx, t *table.Table) error {
	if !t.Keys.Partitioned {
		return nil
	}
	err := t.Keys.Create(tx)
	if errors.Is(err, format.ErrLayout) {
		return t.OtherLayoutError()
	}
	return err
}
