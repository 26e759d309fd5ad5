package cascade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file keeps references in the schemas of their parents, where every deletion finds them.

type referrer = format.Referrer

// StoreReferences stores the table's references when a program has started.
func StoreReferences(ctx context.Context, n *kv.Node, t *table.Table) error {
	for _, ref := range t.References {
		// A full store must start, to delete something. RestoreReferences makes up for it.
		if err := storeReference(ctx, n, ref, true); err != nil && !errors.Is(err, kv.ErrFull) {
			return err
		}
	}
	return nil
}

// RestoreReferences is called again and again while a program runs. It stores the references that
// have got lost, and forgets those to this table whose index is gone. Mostly it only reads.
func RestoreReferences(ctx context.Context, n *kv.Node, t *table.Table) error {
	var errs []error
	for _, ref := range t.References {
		errs = append(errs, storeReference(ctx, n, ref, false))
	}
	errs = append(errs, removeEndedReferrers(ctx, n, t))
	return errors.Join(errs...)
}

// storeReference puts the reference into the schema of its parents. Only a start changes what a
// deletion is said to do, so that two releases which differ in that do not take turns.
func storeReference(ctx context.Context, n *kv.Node, ref *table.Reference, starts bool) error {
	t, to := ref.Table, ref.To
	// The parents may have no schema yet. If only this copy is lost, the others must count.
	current, err := steps.CurrentSchema(ctx, n, to, table.Key{})
	if err != nil {
		return err
	}
	if current.Format == 0 && (starts || !to.Keys.Partitioned) {
		if err := steps.MendSchema(ctx, n, to, false); err != nil {
			return err
		}
	}
	beside := to.Keys.Record("")
	return steps.Transact(ctx, n, func(tx *kv.Tx) error {
		child, err := t.ReadSchema(tx, beside)
		if err != nil {
			return err
		}
		s, err := to.ReadSchema(tx, beside)
		if err != nil {
			return err
		}
		x := child.Named(ref.Name)
		if !x.Kept() || to.MayWrite(s) != nil {
			return nil // nothing returns to a deleted table
		}
		want := referrer{Table: t.Name, Index: ref.Name, Number: x.Number, Cascade: ref.Cascades}
		isOwn := func(r referrer) bool { return r.Is(t.Name, ref.Name) }
		if i := slices.IndexFunc(s.Referrers, isOwn); i >= 0 {
			stored := s.Referrers[i]
			if stored == want || (!starts && stored.Number == want.Number) {
				return nil
			}
		}
		s.Referrers = append(slices.DeleteFunc(slices.Clone(s.Referrers), isOwn), want)
		to.Keys.WriteSchema(tx, s)
		return nil
	})
}

// removeEndedReferrers takes the references whose index is gone out of the table's schema. That
// spares deletions the reads for them.
func removeEndedReferrers(ctx context.Context, n *kv.Node, t *table.Table) error {
	return steps.Transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.ReadSchema(tx, t.Keys.AnySchema())
		if err != nil {
			return err
		}
		var holding []referrer
		for _, r := range s.Referrers {
			_, holds, err := r.Child(tx, t.Keys.AnySchema())
			if err != nil {
				return err
			}
			if holds {
				holding = append(holding, r)
			}
		}
		if len(holding) < len(s.Referrers) {
			s.Referrers = holding
			t.Keys.WriteSchema(tx, s)
		}
		return nil
	})
}

// DropReference takes a reference of the table out of the schema of its parents.
func DropReference(ctx context.Context, n *kv.Node, t *table.Table, name string) error {
	if !format.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of a reference", kv.ErrInvalid, name)
	}
	return kverr.AfterSteps(steps.Persist(ctx, func() error {
		return rawtable.DropReference(ctx, n, t.Name, name)
	}))
}
