package kvtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table/format"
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
	if !format.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	for count := 0; ; count++ {
		x, err := t.lookUp(ctx, n, name)
		if err != nil || !x.Unique {
			return kverr.AfterCount(count, err)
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
	if !format.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	// A search may have two indexes. The old one goes first, or v0.8 would build the other again.
	count := 0
	for _, stored := range []string{name, format.NewWordsIndex(name)} {
		taken, err := t.dropStored(ctx, n, stored)
		count += taken
		if err != nil {
			return kverr.AfterCount(count, err)
		}
	}
	return nil
}

// dropStored drops the stored index with a name, if there is one, and deletes its keys. It returns
// how many steps may have changed the store.
func (t *table) dropStored(ctx context.Context, n *kv.Node, name string) (count int, _ error) {
	for ; ; count++ {
		x, err := t.lookUp(ctx, n, name)
		if err != nil {
			return count, err
		}
		if x.Dropped {
			return count + 1, t.clear(ctx, n, x)
		}
		if !x.Kept() {
			return count, nil
		}
		if err := t.advance(ctx, n, x, x.AsDropped()); err != nil {
			return count, err
		}
	}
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
