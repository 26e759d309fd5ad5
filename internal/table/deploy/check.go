package deploy

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// Check audits a table at full speed, and repairs what is wrong. If it cannot repair a record, it
// goes on with the others, and returns that record's error at the end.
func Check(ctx context.Context, n *kv.Node, t *table.Table) (indexing.Report, error) {
	r := &indexing.Repairer{Table: t, N: n}
	err := checkAll(ctx, r)
	err = kverr.AfterCount(r.Repaired+r.Removed+r.Totals+r.Expiries, err)
	return r.Report, cmp.Or(err, r.Unfit, r.Duplicate)
}

// checkAll takes the steps of Check.
func checkAll(ctx context.Context, r *indexing.Repairer) error {
	t, n := r.Table, r.N
	if err := steps.MendSchema(ctx, n, t, true); err != nil {
		return err
	}
	a := &indexing.Audit{Table: t, N: n}
	err := a.Run(ctx, steps.FullSpeed)
	if errors.Is(err, kv.ErrVersionGone) || errors.Is(err, kv.ErrBusy) {
		// Neither this nor the repair of an index needs a snapshot.
		err = a.ExamineAll(ctx, steps.FullSpeed)
		a.SuspectAll()
	}
	if err != nil {
		return err
	}
	if err := checkExpiries(ctx, r, a, new(format.Outcome)); err != nil {
		return err
	}
	if slices.ContainsFunc(a.Indexes, (*indexing.IndexAudit).IsWrong) {
		if err := requireFullSamples(ctx, n, t); err != nil {
			return err
		}
	}
	if err := r.Run(ctx, a); err != nil {
		return err
	}
	return cascade.CountOrphans(ctx, n, t, steps.FullSpeed, &r.Dangling)
}
