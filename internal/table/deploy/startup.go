package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/table/trial"
)

// This file takes one call of Prepare to its end. The start is accepted, which stores the
// declaration, or it is taken back, which leaves the release before able to start and to write.

// takeBackLimit is how long a start that has failed tries to take its trials back.
const takeBackLimit = 5 * time.Second

// startup is one call of Prepare.
type startup struct {
	*table.Table
	n     *kv.Node
	entry rosterEntry
	toRun []*table.Migration // that were declared when it began

	isNew bool // no start of the build was accepted before

	expiry expiryStart

	ownType  jsonvalue.Type
	cleared  []jsonvalue.Doubt
	trials   []string       // the indexes whose uniqueness or sum it has found missing
	toRepair []*table.Index // in which a record would get other keys
	// hasFullSample says that the start has read a full sample, and not only a few records.
	hasFullSample bool
	// leavesKeys says that the start has found wrong keys, and leaves them to the background check.
	leavesKeys bool
	// isCheckUrgent says that records may have wrong keys or expiries, which the start leaves.
	isCheckUrgent bool

	hadCompany bool // another program was in the roster; only the node's looks use it
}

var _ trial.Step = (*startup)(nil)

// start runs one startup of a table, and takes it back if it fails for good or panics.
func start(
	ctx context.Context, n *kv.Node, t *table.Table, buildIndexes func(*startup) error,
) (err error) {
	if err := checkDeclaredOnce(ctx, t); err != nil {
		return err
	}
	s, err := newStartup(ctx, n, t)
	if err != nil {
		return err
	}
	UpkeepOf(n).begin(s)
	panicked := true
	defer func() {
		if panicked || steps.IsFinal(err) {
			s.TakeBack(ctx)
		} else if err != nil {
			// The next call goes on from here. If none comes, the others take back what is left.
			UpkeepOf(n).giveUp(s)
			trial.Join(ctx, n, interrupted{s})
		}
	}()
	err = s.run(ctx, buildIndexes)
	panicked = false
	return err
}

// run makes all writers keep the table's indexes, calls buildIndexes, and has the start accepted:
// by the host if that is starting its parts with ctx, and otherwise at once.
func (s *startup) run(ctx context.Context, buildIndexes func(*startup) error) error {
	if err := s.register(ctx); err != nil {
		return err
	}
	if err := buildIndexes(s); err != nil {
		return err
	}
	if trial.Join(ctx, s.n, s) {
		return nil
	}
	if err := unlessFull(steps.Transact(ctx, s.n, s.Accept)); err != nil {
		return err
	}
	s.Accepted(ctx)
	return nil
}

// checkDeclaredOnce refuses a second declaration of the table among the parts of one start. Only
// the last would run its migrations and checks. The table of a sequence has none, and is shared.
func checkDeclaredOnce(ctx context.Context, t *table.Table) error {
	if t.IsOfSequence() {
		return nil
	}
	for _, step := range trial.Steps(ctx) {
		other, isTable := step.(*startup)
		if isTable && other.Name == t.Name && other.Table != t {
			return fmt.Errorf("%w: two parts declare the table %q; declare each table once, and "+
				"pass that declaration", table.ErrSchema, t.Name)
		}
	}
	return nil
}

// interrupted is a startup that can only be taken back.
type interrupted struct{ *startup }

func (interrupted) Accept(*kv.Tx) error      { return nil }
func (interrupted) Accepted(context.Context) {}

// unlessFull drops kv.ErrFull. A program must be able to start on a full store, to delete
// something.
func unlessFull(err error) error {
	if errors.Is(err, kv.ErrFull) {
		return nil
	}
	return err
}

// newStartup finds out which build starts, and describes it for the roster.
func newStartup(ctx context.Context, n *kv.Node, t *table.Table) (*startup, error) {
	var accepted format.Accepted
	var running kv.Item
	err := steps.Persist(ctx, func() (err error) {
		r := n.Reader(ctx, kv.Linearizable())
		accepted, _, err = table.ReadAccepted(r, t)
		if err != nil {
			return err
		}
		running, err = table.LookUp(r, t.Keys.Roster())
		return err
	})
	if err != nil {
		return nil, err
	}
	s := &startup{Table: t, n: n, ownType: t.ExactType()}
	s.entry.Executable = s.buildName(accepted)
	s.isNew = s.findIn(accepted) == nil
	for _, x := range t.Indexes {
		s.entry.Indexes = append(s.entry.Indexes, x.Name)
		if x.Unique || x.Sum {
			s.entry.Restricts = append(s.entry.Restricts, x.Name)
		}
	}
	slices.Sort(s.entry.Indexes)
	slices.Sort(s.entry.Restricts)
	s.toRun = t.Migrations
	for _, m := range s.toRun {
		s.entry.Migrations = append(s.entry.Migrations, m.Name)
	}
	s.entry.Allows = union(nil, slices.Concat(t.Options.Requires, t.Options.Allows)...)
	if hasMarkers(n) { // below that level there is no fence, and v0.9 would drop the field
		s.entry.Requires = s.required()
	}
	if err := s.takeRank(ctx, accepted, format.DecodeRoster(running.Value)); err != nil {
		return nil, err
	}
	return s, nil
}

// edit is editNotes for a step that Prepare waits for.
func (s *startup) edit(ctx context.Context, edit func(*kv.Tx, *notes)) error {
	return unlessFull(steps.Transact(ctx, s.n, func(tx *kv.Tx) error {
		return editNotesIn(tx, s.n, s.Table, func(all *notes) { edit(tx, all) })
	}))
}

// Accept implements trial.Step.
func (s *startup) Accept(tx *kv.Tx) error {
	accepted, types, err := table.ReadAccepted(tx, s.Table)
	if err != nil {
		return err
	}
	var lost error
	err = editNotesIn(tx, s.n, s.Table, func(all *notes) {
		lost = s.endTrials(all)
		s.noteSample(all)
	})
	if err != nil {
		return err
	}
	if lost != nil {
		return lost
	}
	stored, err := table.LookUp(tx, s.Keys.Accepted())
	if err != nil {
		return err
	}
	accepted.Start(s.ownType, s.cleared)
	accepted.Describe(s.ownType, s.ValueType)
	s.acceptBuild(&accepted, tx.Now().UTC())
	s.acceptRank(&accepted)
	if err := s.judgeMigrations(tx, true); err != nil {
		return err
	}
	accepted.KnowsMarkers = true
	if value := accepted.Encode(); !bytes.Equal(value, stored.Value) {
		tx.Set(s.Keys.Accepted(), value, kv.Reserved())
	}
	if own := s.CoarseType(); !types.Has(own) {
		types.Add(own)
		s.Keys.WriteTypes(tx, types)
	}
	return nil
}

// Accepted implements trial.Step.
func (s *startup) Accepted(ctx context.Context) {
	superseded := UpkeepOf(s.n).accept(s)
	// The start stands by now, and each look makes up for a failure.
	if err := cascade.StoreReferences(ctx, s.n, s.Table); err != nil {
		hook.NodeOf(s.n).Logger().Warn("the references of a table are not stored yet",
			"table", s.Name, "error", err)
	}
	if s.isCheckUrgent {
		// This matters only if the build has checked before. A full store must not stop it.
		_ = editNotes(ctx, s.n, s.Table, func(_ *kv.Tx, all *notes) {
			all.registerBuild(s.entry.Build()).Doubted = all.now
		})
	}
	if !isGuest(s.n) {
		s.startMigrations(ctx, superseded)
	}
	s.startExpiry(ctx, superseded)
}

// makeTypeCurrent makes the program's type current again, as a restart would. The program that has
// followed it may have been a canary, and the next release then builds on this one.
func (s *startup) makeTypeCurrent(ctx context.Context) error {
	return s.n.Transact(ctx, func(tx *kv.Tx) error {
		accepted, _, err := table.ReadAccepted(tx, s.Table)
		if err != nil {
			return err
		}
		if accepted.Has(s.ownType) && !accepted.IsCurrent(s.ownType) {
			accepted.Start(s.ownType, nil)
			accepted.Describe(s.ownType, s.ValueType)
			tx.Set(s.Keys.Accepted(), accepted.Encode(), kv.Reserved())
		}
		return nil
	})
}

// TakeBack implements trial.Step. It leaves a trial to a program that is starting beside this one.
func (s *startup) TakeBack(ctx context.Context) {
	UpkeepOf(s.n).giveUp(s)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackLimit)
	defer cancel()
	err := takeBackAbandoned(ctx, s.n, s.Table)
	if err != nil && s.trials != nil {
		hook.NodeOf(s.n).Logger().Warn("a failed start could not take back all that it had built; "+
			"the next Prepare does", "table", s.Name, "indexes", s.trials, "error", err)
	}
}
