package indexing

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// DropUnique makes the stored index with a name a plain one, if it is unique.
func DropUnique(ctx context.Context, n *kv.Node, t *table.Table, name string) error {
	if !format.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	for count := 0; ; count++ {
		x, err := steps.CurrentIndex(ctx, n, t, name)
		if err != nil {
			return kverr.AfterCount(count, err)
		}
		if !x.Unique {
			return nil
		}
		plain := x // each record keeps its claims until it is written again
		plain.Unique = false
		plain.Claimed = false
		if err := steps.AdvanceIndex(ctx, n, t, x, plain); err != nil {
			return err
		}
	}
}

// DropIndex drops the stored index, sum or search with a name, and deletes its keys.
func DropIndex(ctx context.Context, n *kv.Node, t *table.Table, name string) error {
	if !format.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	// A search may still have the index that v0.7 has stored under its own name.
	count := 0
	for _, stored := range []string{name, format.NewWordsIndex(name)} {
		taken, err := dropStored(ctx, n, t, stored)
		count += taken
		if err != nil {
			return kverr.AfterCount(count, err)
		}
	}
	return nil
}

// dropStored drops the stored index with a name, if there is one, and deletes its keys. It returns
// how many steps may have changed the store.
func dropStored(ctx context.Context, n *kv.Node, t *table.Table, name string) (int, error) {
	for count := 0; ; count++ {
		x, err := steps.CurrentIndex(ctx, n, t, name)
		if err != nil {
			return count, err
		}
		if x.Dropped {
			return count + 1, DeleteIndexKeys(ctx, n, t, x)
		}
		if !x.Kept() {
			return count, nil
		}
		if err := steps.AdvanceIndex(ctx, n, t, x, x.AsDropped()); err != nil {
			return count, err
		}
	}
}

// DeleteIndexKeys deletes the keys of a dropped index. Each step reads the schema, because another
// process may register a new index with the same name.
func DeleteIndexKeys(ctx context.Context, n *kv.Node, t *table.Table, x format.Index) error {
	replaced := errors.New("the index was registered again")
	for _, base := range t.Keys.PrefixesOf(x.Name) {
		err := steps.EachStep(ctx, n, base, func(keys []string) (int, error) {
			return len(keys), steps.Transact(ctx, n, func(tx *kv.Tx) error {
				stored, err := t.ReadStoredIndex(tx, x.Name)
				if err != nil {
					return err
				}
				if stored != x {
					return replaced
				}
				for _, key := range keys {
					tx.Delete([]byte(base + key))
				}
				return nil
			})
		})
		if errors.Is(err, replaced) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dropOldWords drops the index that v0.7 has stored under the search's own name, whose words follow
// other rules. The search's index must be built.
func dropOldWords(ctx context.Context, n *kv.Node, s *table.Search) error {
	old, err := steps.CurrentIndex(ctx, n, s.Table, s.Name)
	if err != nil {
		return err
	}
	if old.Number == 0 || old.Sum {
		return nil
	}
	if old.Kept() {
		// A move that v0.8 has not finished may have left more marks here than a query reads.
		_ = Sweep(ctx, n, s.Index) // the sweeper tries again
	}
	_, err = dropStored(ctx, n, s.Table, s.Name)
	return err
}
