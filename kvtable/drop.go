package kvtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/tableformat"
)

// DropUnique drops the unique constraint of an index. The index stays, and answers all the while. A
// declaration with Index does not do this, because a program that was rolled back must not end the
// uniqueness. Call it when no running program declares the index with Unique: a Prepare that does
// would make it unique again.
//
// It is no error if the index is not unique, or does not exist.
func (t *Table[T]) DropUnique(ctx context.Context, n *kv.Node, name string) error {
	return t.core.dropUnique(ctx, n, name)
}

func (t *table) dropUnique(ctx context.Context, n *kv.Node, name string) error {
	if !tableformat.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	for steps := 0; ; steps++ {
		x, err := t.lookUp(ctx, n, name)
		if err != nil || !x.Unique {
			return kverr.AfterCount(steps, err)
		}
		plain := x // each record keeps its claims until it is written again
		plain.Unique, plain.Claimed = false, false
		if err := t.advance(ctx, n, x, plain); err != nil {
			return err
		}
	}
}

// DropIndex removes an index, a sum or a search from the store, whether or not this program
// declares it. Writers then stop keeping it, and queries of it fail. So call it when no running
// program declares it: a Prepare that does would build it again.
//
// It is no error if there is no such index. After an error, call it again to delete what is left.
func (t *Table[T]) DropIndex(ctx context.Context, n *kv.Node, name string) error {
	return t.core.dropIndex(ctx, n, name)
}

func (t *table) dropIndex(ctx context.Context, n *kv.Node, name string) error {
	if !tableformat.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	// The old index of a search goes first, because a move would bring the new one back beside it.
	steps := 0
	for names := []string{name, tableformat.NewWordsIndex(name)}; len(names) > 0; {
		x, err := t.lookUp(ctx, n, names[0])
		switch {
		case err != nil:
		case x.Kept():
			if err = t.advance(ctx, n, x, x.AsDropped()); err == nil {
				steps++
			}
		case x.Dropped:
			steps++
			names, err = names[1:], t.clear(ctx, n, x)
		default:
			names = names[1:]
		}
		if err != nil {
			return kverr.AfterCount(steps, err)
		}
	}
	return nil
}

// clear deletes the keys of a dropped index. Each step reads the schema, because another process
// may register a new index with the same name.
func (t *table) clear(ctx context.Context, n *kv.Node, x storedIndex) error {
	replaced := errors.New("the index was registered again")
	for _, base := range t.keys.PrefixesOf(x.Name) {
		if err := eachStep(ctx, n, base, func(keys []string) (int, error) {
			return len(keys), transact(ctx, n, func(tx *kv.Tx) error {
				if now, err := t.storedIndex(tx, x.Name); now != x {
					return cmp.Or(err, replaced)
				}
				for _, key := range keys {
					tx.Delete([]byte(base + key))
				}
				return nil
			})
		}); errors.Is(err, replaced) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}
