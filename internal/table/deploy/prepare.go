package deploy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/internal/table/steps"
)

const (
	// checkWait is how long a process that could start waits for a check that kvctl has requested.
	// That of a large table would keep all processes from starting for an hour.
	checkWait = 10 * time.Second
	// BuildWait is how long PrepareInBackground waits for a build.
	BuildWait = time.Second
)

// Prepare starts a program on a table, and returns when all indexes answer.
func Prepare(ctx context.Context, n *kv.Node, t *table.Table) error {
	return start(ctx, n, t, func(s *startup) error {
		if err := s.repairKeys(ctx, s.toRepair); err != nil {
			return err
		}
		return complete(ctx, n, t, t.Indexes)
	})
}

// PrepareInBackground is Prepare, but waits to the end only for the indexes on which writes rely.
// The node goes on building the others.
func PrepareInBackground(ctx context.Context, n *kv.Node, t *table.Table) error {
	unique := slices.DeleteFunc(slices.Clone(t.Indexes),
		func(x *table.Index) bool { return !x.Unique })
	return start(ctx, n, t, func(s *startup) error {
		dropped, err := s.repairOrDropKeys(ctx)
		if err != nil {
			return err
		}
		if err := complete(ctx, n, t, unique); err != nil {
			return err
		}
		return completeInBackground(ctx, n, t, dropped)
	})
}

// completeInBackground builds all indexes in the background of the node. It returns the error of a
// build that ends within BuildWait.
func completeInBackground(
	ctx context.Context, n *kv.Node, t *table.Table, dropped []*table.Index,
) error {
	built := make(chan error, 1)
	n.Go(func(ctx context.Context) {
		err := CompleteAtLength(ctx, n, t, dropped)
		if err != nil && ctx.Err() == nil {
			t.Unbuilt.Store(true)
			hook.NodeOf(n).Logger().Error("the build of an index has failed", "table", t.Name,
				"error", err)
		}
		built <- err
	})
	waiting, cancel := context.WithTimeout(ctx, BuildWait)
	defer cancel()
	select {
	case err := <-built:
		return err
	case <-waiting.Done():
		return nil
	}
}

// CompleteAtLength builds all indexes, however long the store is away in between. The start may
// have been accepted by now, so after a failure it drops the unbuilt sums itself.
func CompleteAtLength(
	ctx context.Context, n *kv.Node, t *table.Table, dropped []*table.Index,
) error {
	try := func() (err error) {
		defer steps.RecoverAsError(&err)
		for _, x := range dropped { // the start has left it to delete their keys
			if err := indexing.Register(ctx, n, x); err != nil {
				return err
			}
		}
		return complete(ctx, n, t, t.Indexes)
	}
	for {
		err := try()
		if err == nil {
			return nil
		}
		if steps.IsFinal(err) {
			return errors.Join(err, dropUnbuiltSums(ctx, n, t))
		}
		if errors.Is(err, table.ErrBuilding) { // somebody has dropped the index
			return err
		}
		if !steps.Sleep(ctx, SweepRest) {
			return err
		}
	}
}

// register checks the declaration, and makes all writers keep its indexes.
func (s *startup) register(ctx context.Context) error {
	t, n := s.Table, s.n
	if err := s.checkGuest(ctx); err != nil {
		return err
	}
	if err := steps.MendSchema(ctx, n, t, false); err != nil {
		return err
	}
	if err := s.prepareMigrations(ctx); err != nil {
		return err
	}
	if err := s.checkOrder(ctx); err != nil {
		return err
	}
	if err := s.undoFailedStarts(ctx); err != nil {
		return err
	}
	if err := s.examineAfterKvctl(ctx); err != nil {
		return err
	}
	if err := s.checkGuestKeys(); err != nil {
		return err
	}
	if err := s.edit(ctx, s.noteTrials); err != nil {
		return err
	}
	// All are registered before one is built, so that the first build writes the keys of all.
	for _, x := range t.Indexes {
		if err := indexing.Register(ctx, n, x); err != nil {
			return err
		}
	}
	if err := prepareAdditions(ctx, n, t); err != nil {
		return err
	}
	t.Unbuilt.Store(false)
	startSweeping(n, t)
	waiting, cancel := steps.WithShareOfDeadline(ctx, checkWait)
	defer cancel()
	awaitCheck(waiting, n, t)
	return nil
}

// examineAfterKvctl is examine, but kvctl may have written records that list other keys. Those
// count only after the check that kvctl has requested.
func (s *startup) examineAfterKvctl(ctx context.Context) error {
	kvctlWaits := func() bool {
		requested, _ := isRequested(s.n.Reader(ctx), s.Table) // an error shows in examine
		return requested
	}
	wasRequested := kvctlWaits()
	err := s.examine(ctx)
	if errors.Is(err, table.ErrSchema) && (wasRequested || kvctlWaits()) {
		awaitCheck(ctx, s.n, s.Table)
		return cmp.Or(ctx.Err(), s.examine(ctx))
	}
	return err
}

// prepareAdditions does what the table's sequences and its search need beyond an index.
func prepareAdditions(ctx context.Context, n *kv.Node, t *table.Table) error {
	for _, last := range t.Sequences {
		if err := Prepare(ctx, n, last); err != nil {
			return err
		}
	}
	if t.Search != nil {
		rawtable.Search{Table: t.Keys, Name: t.Search.Name}.Announce(n)
	}
	return nil
}

// complete is indexing.CompleteAll for a caller of Prepare, whose earlier steps have written.
func complete(ctx context.Context, n *kv.Node, t *table.Table, indexes []*table.Index) error {
	err := indexing.CompleteAll(ctx, n, t, indexes)
	if steps.IsFinal(err) {
		return err
	}
	return kverr.AfterSteps(err)
}

// dropUnbuiltSums drops those that will never answer, and would still refuse some writes.
func dropUnbuiltSums(ctx context.Context, n *kv.Node, t *table.Table) error {
	for _, x := range t.Indexes {
		stored, err := steps.CurrentIndex(ctx, n, t, x.Name)
		if err != nil {
			return err
		}
		isUnbuiltSum := x.Sum && x.IsKindOf(stored) && !stored.Built
		if !isUnbuiltSum {
			continue
		}
		dropped := stored.AsDropped()
		if err := steps.AdvanceIndex(ctx, n, t, stored, dropped); err != nil {
			return err
		}
		if err := indexing.DeleteIndexKeys(ctx, n, t, dropped); err != nil {
			return err
		}
	}
	return nil
}
