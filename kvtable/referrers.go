package kvtable

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file keeps references in the schemas of their parents, where every deletion finds them.

type referrer = format.Referrer

// noteReferences stores the table's references when a program has started.
func (t *table) noteReferences(ctx context.Context, n *kv.Node) error {
	for _, ref := range t.refers {
		// A full store must start, to delete something. restoreReferences makes up for it.
		if err := ref.store(ctx, n, true); err != nil && !errors.Is(err, kv.ErrFull) {
			return err
		}
	}
	return nil
}

// restoreReferences is called again and again while a program runs. It stores the references that
// have got lost, and forgets those to this table whose index is gone. Mostly it only reads.
func (t *table) restoreReferences(ctx context.Context, n *kv.Node) error {
	var errs []error
	for _, ref := range t.refers {
		errs = append(errs, ref.store(ctx, n, false))
	}
	return errors.Join(append(errs, t.forgetEnded(ctx, n))...)
}

// store puts the reference into the schema of its parents. Only a start changes what a deletion is
// said to do, so that two releases which differ in that do not take turns.
func (ref *reference) store(ctx context.Context, n *kv.Node, starts bool) error {
	t, to := ref.table, ref.to
	// The parents may have no schema yet. If only this copy is lost, the others must count.
	if s, err := to.currentSchema(ctx, n, coreKey{}); err != nil {
		return err
	} else if s.Format == 0 && (starts || !to.keys.Partitioned) {
		if err := to.mendSchema(ctx, n, false); err != nil {
			return err
		}
	}
	beside := to.keys.Record("")
	return transact(ctx, n, func(tx *kv.Tx) error {
		child, err := t.readSchema(tx, beside)
		if err != nil {
			return err
		}
		s, err := to.readSchema(tx, beside)
		x := child.Named(ref.name)
		if err != nil || !x.Kept() || to.mayWrite(s) != nil { // nothing returns to a deleted table
			return err
		}
		want := referrer{Table: t.name, Index: ref.name, Number: x.Number, Cascade: ref.cascades}
		isOwn := func(r referrer) bool { return r.Is(t.name, ref.name) }
		if i := slices.IndexFunc(s.Referrers, isOwn); i >= 0 &&
			(s.Referrers[i] == want || (!starts && s.Referrers[i].Number == want.Number)) {
			return nil
		}
		s.Referrers = append(slices.DeleteFunc(slices.Clone(s.Referrers), isOwn), want)
		to.keys.WriteSchema(tx, s)
		return nil
	})
}

// forgetEnded spares deletions the reads for references that count for nothing.
func (t *table) forgetEnded(ctx context.Context, n *kv.Node) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.readSchema(tx, t.keys.AnySchema())
		if err != nil {
			return err
		}
		var holding []referrer
		for _, r := range s.Referrers {
			if _, holds, err := r.Child(tx, t.keys.AnySchema()); err != nil {
				return err
			} else if holds {
				holding = append(holding, r)
			}
		}
		if len(holding) < len(s.Referrers) {
			s.Referrers = holding
			t.keys.WriteSchema(tx, s)
		}
		return nil
	})
}

// DropReference drops a foreign key of this table, whether or not this program declares it. Its
// index stays. Removing the declaration does not do this, because a program that was rolled back
// must not delete past the reference. Call it when no running program declares the reference: such
// a program would store it again.
//
// It is no error if there is no such reference.
func (t *Table[T]) DropReference(ctx context.Context, n *kv.Node, name string) error {
	return t.core.dropReference(ctx, n, name)
}

func (t *table) dropReference(ctx context.Context, n *kv.Node, name string) error {
	if !format.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of a reference", kv.ErrInvalid, name)
	}
	return kverr.AfterSteps(persist(ctx, func() error {
		return rawtable.DropReference(ctx, n, t.name, name)
	}))
}
