package kvtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/rawtable"
	"github.com/hessonite/kv/internal/tableformat"
)

const (
	// checkWait is how long a process that could start waits for a check that kvctl has requested.
	// That of a large table would keep all processes from starting for an hour.
	checkWait = 10 * time.Second
	// buildWait is how long PrepareInBackground waits for a build.
	buildWait = time.Second
)

// Prepare makes the table, its indexes, sums and sequences ready. Each process calls it when it
// starts, and any number may do so at once. It returns soon if there is nothing to do.
//
// A new index is built in small transactions, beside other writers. If ctx ends or the process
// dies, the next call continues the build. Until the node closes, the process also works off the
// marks of writers that lack an index, and calls Check when kvctl has brought records back.
// Ten minutes after a new build has started, one of its processes checks the table in the background.
//
// If records share a key of a unique index, Prepare fails with a *TakenError that names them.
// Change or delete them, and call it again. It fails with ErrSchema if this program could not use
// the table, so that a rolling update stops at its first host:
//
//   - Since the last deployment, T has lost a field and gained another, or a field has another type,
//     and no higher Options.Version with an Upgrade makes up for that. A type that has passed before
//     always passes this check.
//   - A sample of the records shows that the program can decode none, or that the function of the
//     ID or of an index has changed.
//   - The table has a unique index that the program lacks, or another Options.Partitioned.
//
// If a record keeps it from building something, it takes back what would refuse the writes of the
// program that runs on: the new sums, and the uniqueness that it could not establish.
func (t *Table[T]) Prepare(ctx context.Context, n *kv.Node) error {
	return t.core.prepare(ctx, n)
}

func (t *table) prepare(ctx context.Context, n *kv.Node) error {
	if err := t.registerAll(ctx, n); err != nil {
		return err
	}
	if err := t.completeOrTakeBack(ctx, n, t.indexes); err != nil {
		return err
	}
	return t.start(ctx, n)
}

// start is the last step of Prepare.
func (t *table) start(ctx context.Context, n *kv.Node) error {
	err := t.noteStart(ctx, n)
	if err == nil {
		t.startChecking(n)
	}
	return err
}

// PrepareInBackground is Prepare for a service that must start while a new index or sum of a large
// table is being built. It waits up to a second for the build, which then goes on until it is
// complete or the node closes. Meanwhile all writes work, and so do the queries of all other
// indexes. Those of the new one fail with ErrBuilding. To wait for it, call Prepare.
//
// It does wait for an index that is to become unique, because writes rely on that. If the build
// fails later, the node's log says why.
func (t *Table[T]) PrepareInBackground(ctx context.Context, n *kv.Node) error {
	return t.core.prepareInBackground(ctx, n)
}

func (t *table) prepareInBackground(ctx context.Context, n *kv.Node) error {
	if err := t.registerAll(ctx, n); err != nil {
		return err
	}
	unique := slices.DeleteFunc(slices.Clone(t.indexes),
		func(x *index) bool { return !x.unique })
	if err := t.completeOrTakeBack(ctx, n, unique); err != nil {
		return err
	}
	if err := t.start(ctx, n); err != nil {
		return err
	}
	built := make(chan error, 1)
	n.Go(func(ctx context.Context) {
		err := t.completeAtLength(ctx, n)
		if err != nil && ctx.Err() == nil {
			t.unbuilt.Store(true)
			hook.NodeOf(n).Logger().Error("the build of an index has failed", "table", t.name,
				"error", err)
		}
		built <- err
	})
	waiting, cancel := context.WithTimeout(ctx, buildWait)
	defer cancel()
	select {
	case err := <-built:
		return err
	case <-waiting.Done():
		return nil
	}
}

// completeAtLength builds all indexes, however long the store is away in between.
func (t *table) completeAtLength(ctx context.Context, n *kv.Node) (err error) {
	defer asError(&err)
	for {
		err := t.completeOrTakeBack(ctx, n, t.indexes)
		wasDropped := errors.Is(err, ErrBuilding)
		if err == nil || isFinal(err) || wasDropped || !sleep(ctx, sweepRest) {
			return err
		}
	}
}

// registerAll checks the declaration, and makes all writers keep its indexes.
func (t *table) registerAll(ctx context.Context, n *kv.Node) error {
	if err := t.mendSchema(ctx, n, false); err != nil {
		return err
	}
	var types tableformat.Types
	host := n.Status().ID
	err := persist(ctx, func() (err error) {
		types, err = t.checkType(n.Reader(ctx), host)
		return err
	})
	if err != nil {
		return err
	}
	types.Start(host, t.ownType()) // only in memory: see noteStart
	t.lastTypes.Store(&types)
	sample := func() error { return t.checkSample(ctx, n, types) }
	err = persist(ctx, sample)
	if errors.Is(err, ErrSchema) { // kvctl may have written records that list other keys
		t.awaitCheck(ctx, n)
		err = cmp.Or(ctx.Err(), persist(ctx, sample))
	}
	if err != nil {
		return err
	}
	// All are registered before one is built, so that the first build writes the keys of all.
	for _, x := range t.indexes {
		if err := x.register(ctx, n); err != nil {
			return err
		}
	}
	if err := t.prepareAdditions(ctx, n); err != nil {
		return err
	}
	t.unbuilt.Store(false)
	t.startSweeping(n)
	waiting, cancel := withShare(ctx, checkWait)
	defer cancel()
	t.awaitCheck(waiting, n)
	return nil
}

// prepareAdditions does what the table's sequences, search and references need beyond an index.
func (t *table) prepareAdditions(ctx context.Context, n *kv.Node) error {
	for _, last := range t.sequences {
		if err := last.prepare(ctx, n); err != nil {
			return err
		}
	}
	if t.search != nil {
		rawtable.Search{Table: t.keys, Name: t.search.name}.Announce(n)
	}
	return t.noteReferences(ctx, n)
}

// isFinal reports whether a build has failed because of a record, and so would fail again.
func isFinal(err error) bool {
	return slices.ContainsFunc([]error{ErrSchema, ErrTaken, kv.ErrInvalid, kv.ErrTooLarge,
		kv.ErrOverflow, kv.ErrNotInteger},
		func(target error) bool { return errors.Is(err, target) })
}

func (t *table) completeOrTakeBack(
	ctx context.Context, n *kv.Node, indexes []*index,
) (err error) {
	panicked := true
	defer func() {
		if !panicked && !isFinal(err) {
			err = kverr.AfterSteps(err)
		} else if failure := t.takeBack(ctx, n); failure != nil {
			err = fmt.Errorf("%w; what was half built is left, because of: %v", err, failure)
		}
	}()
	err, panicked = t.completeAll(ctx, n, indexes), false
	return err
}

// takeBack ends what is half built and refuses other programs' writes. A plain index refuses none,
// so it keeps its progress for the next try.
func (t *table) takeBack(ctx context.Context, n *kv.Node) error {
	var sums []storedIndex
	for _, x := range t.indexes {
		stored, err := t.lookUp(ctx, n, x.name)
		next := stored
		switch {
		case err != nil || !stored.Kept() || !x.isKindOf(stored):
		case x.sum && !stored.Built:
			sums = append(sums, stored.AsDropped())
			err = t.advance(ctx, n, stored, stored.AsDropped())
		case x.unique && stored.Unique && !stored.Claimed:
			next.Unique = false
			err = t.advance(ctx, n, stored, next)
		}
		if err != nil {
			return err
		}
	}
	for _, x := range sums {
		if err := t.clear(ctx, n, x); err != nil {
			return err
		}
	}
	return nil
}

func (t *table) lookUp(ctx context.Context, n *kv.Node, name string) (x storedIndex, err error) {
	err = persist(ctx, func() error {
		x, err = t.storedIndex(n.Reader(ctx, kv.Linearizable()), name)
		return err
	})
	return x, err
}

// register makes all writers keep the index.
func (x *index) register(ctx context.Context, n *kv.Node) error {
	t := x.table
	stored, err := t.lookUp(ctx, n, x.name)
	if err == nil && stored.Dropped {
		err = t.clear(ctx, n, stored)
	}
	if err != nil || stored.Kept() {
		return err
	}
	return t.advance(ctx, n, stored, x.declaration())
}
