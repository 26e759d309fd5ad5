package kvtable

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/tableformat"
	"github.com/hessonite/kv/internal/trial"
)

// This file takes one call of Prepare to its end. The start is accepted, which stores the
// declaration, or it is taken back, which leaves the release before able to start and to write.

const (
	// takeBackLimit is how long a start that has failed tries to take its trials back.
	takeBackLimit = 5 * time.Second
	// maxRemembered is how many executables a table remembers, and fingerprints of each function.
	maxRemembered = 64
)

// startup is one call of Prepare.
type startup struct {
	*table
	n     *kv.Node
	entry rosterEntry
	toRun []*Migration // that were declared when it began

	ownType      jsonvalue.Type
	idPrint      string
	indexPrints  []string // for each declared index
	trials       []string // the indexes whose uniqueness or sum it has found missing
	cleared      []jsonvalue.Doubt
	isUnverified bool // it has passed with a new fingerprint, because its executable had before
	hasOtherKeys bool // some records may list keys that its functions do not give them
	hasExpiries  bool // some of the first records expire

	hadCompany bool // another program was in the roster; only the node's looks use it
}

var _ trial.Step = (*startup)(nil)

// start makes all writers keep the table's indexes, calls build, and has the start accepted: by the
// host if that is starting its parts with ctx, and otherwise at once.
func (t *table) start(ctx context.Context, n *kv.Node, build func() error) (err error) {
	s, err := t.newStartup(ctx, n)
	if err != nil {
		return err
	}
	upkeepOf(n).begin(s)
	panicked := true
	defer func() {
		if panicked || isFinal(err) {
			s.TakeBack(ctx)
		} else if err != nil {
			// The next call goes on from here. If none comes, the others take back what is left.
			upkeepOf(n).giveUp(s)
			trial.Join(ctx, n, interrupted{s})
		}
	}()
	if err = s.register(ctx); err == nil {
		err = build()
	}
	if err == nil && !trial.Join(ctx, n, s) {
		if err = unlessFull(transact(ctx, n, s.Accept)); err == nil {
			s.Accepted(ctx)
		}
	}
	panicked = false
	return err
}

// interrupted is a startup that can only be taken back.
type interrupted struct{ *startup }

func (interrupted) Accept(*kv.Tx) error      { return nil }
func (interrupted) Accepted(context.Context) {}

// unlessFull is for a note that a program must be able to start without, to delete something.
func unlessFull(err error) error {
	if errors.Is(err, kv.ErrFull) {
		return nil
	}
	return err
}

func (t *table) newStartup(ctx context.Context, n *kv.Node) (_ *startup, err error) {
	s := &startup{table: t, n: n, ownType: t.exactType(), idPrint: t.idFingerprint()}
	s.entry.Executable = upkeepOf(n).executable()
	for _, x := range t.indexes {
		s.indexPrints = append(s.indexPrints, x.fingerprint())
		s.entry.Indexes = append(s.entry.Indexes, x.name)
		if x.unique || x.sum {
			s.entry.Restricts = append(s.entry.Restricts, x.name)
		}
	}
	slices.Sort(s.entry.Indexes)
	slices.Sort(s.entry.Restricts)
	s.toRun = t.migrations
	for _, m := range s.toRun {
		s.entry.Migrations = append(s.entry.Migrations, m.name)
	}
	s.entry.Allows = union(nil, slices.Concat(t.options.Requires, t.options.Allows)...)
	s.entry.Expires, err = t.expiresFingerprint(ctx)
	return s, err
}

// edit is editNotes for a step that Prepare waits for.
func (s *startup) edit(ctx context.Context, edit func(*kv.Tx, *notes)) error {
	return unlessFull(transact(ctx, s.n, func(tx *kv.Tx) error {
		return s.editNotesIn(tx, s.n, func(all *notes) { edit(tx, all) })
	}))
}

// Accept implements trial.Step.
func (s *startup) Accept(tx *kv.Tx) error {
	accepted, types, err := s.readAccepted(tx)
	if err != nil {
		return err
	}
	// The function of a rollback may look new, because it reads a clock or a setting.
	isNewExpires := len(accepted.Expires) > 0 && !s.hasRunBefore(accepted) &&
		!slices.Contains(accepted.Expires, s.entry.Expires)
	var lost error
	err = s.editNotesIn(tx, s.n, func(all *notes) {
		lost = s.endTrials(all)
		if isNewExpires && reachesRecords(s.entry.Expires) {
			all.roster.Shortens = s.entry.Expires
		}
	})
	if err := cmp.Or(err, lost); err != nil {
		return err
	}
	stored, err := lookUp(tx, s.keys.Accepted())
	if err != nil {
		return err
	}
	s.addTo(&accepted)
	if value := accepted.Encode(); !bytes.Equal(value, stored.Value) {
		tx.Set(s.keys.Accepted(), value, kv.Reserved())
	}
	if own := s.coarseType(); !types.Has(own) {
		types.Add(own)
		s.keys.WriteTypes(tx, types)
	}
	return nil
}

// addTo adds the declaration to those that pass from now on.
func (s *startup) addTo(a *tableformat.Accepted) {
	a.Start(s.ownType, s.cleared)
	// If a tool is the first to start after v0.7, the service's function must not count as added.
	if s.entry.Expires != "" || !s.hasExpiries {
		a.Expires = remember(a.Expires, s.entry.Expires, maxRemembered)
	}
	if !slices.ContainsFunc(a.Executables, s.isOwnExecutable) {
		own := tableformat.Executable{Hash: s.entry.Executable, Process: upkeepOf(s.n).process()}
		a.Executables = lastOf(append(a.Executables, own), maxRemembered)
	}
	if s.isUnverified || s.options.MixedKeys {
		return
	}
	a.ID = remember(a.ID, s.idPrint, maxRemembered)
	if a.Indexes == nil {
		a.Indexes = map[string][]string{}
	}
	for i, x := range s.indexes {
		label := x.declaration().Label()
		a.Indexes[label] = remember(a.Indexes[label], s.indexPrints[i], maxRemembered)
	}
}

func (s *startup) isOwnExecutable(e tableformat.Executable) bool {
	return e.Hash == s.entry.Executable
}

// hasRunBefore reports whether the executable was accepted in an earlier process.
func (s *startup) hasRunBefore(a tableformat.Accepted) bool {
	return slices.ContainsFunc(a.Executables, func(e tableformat.Executable) bool {
		return s.isOwnExecutable(e) && e.Process != upkeepOf(s.n).process()
	})
}

// Accepted implements trial.Step.
func (s *startup) Accepted(ctx context.Context) {
	superseded := upkeepOf(s.n).accept(s)
	// The start stands by now, and each look makes up for a failure.
	if err := s.noteReferences(ctx, s.n); err != nil {
		hook.NodeOf(s.n).Logger().Warn("the references of a table are not stored yet",
			"table", s.name, "error", err)
	}
	if s.hasOtherKeys {
		// This matters only if the build has checked before. A store that is full must not stop it.
		_ = s.editNotes(ctx, s.n, func(_ *kv.Tx, all *notes) {
			all.attendChecks(s.entry.Build()).Doubted = all.now
		})
	}
	s.startMigrations(ctx, superseded)
}

// resume makes the program's type current again, as a restart would. The program that has followed
// it may have been a canary, and the next release then builds on this one.
func (s *startup) resume(ctx context.Context) error {
	return s.n.Transact(ctx, func(tx *kv.Tx) error {
		accepted, _, err := s.readAccepted(tx)
		if err == nil && accepted.Has(s.ownType) && !accepted.IsCurrent(s.ownType) {
			accepted.Start(s.ownType, nil)
			tx.Set(s.keys.Accepted(), accepted.Encode(), kv.Reserved())
		}
		return err
	})
}

// TakeBack implements trial.Step. It leaves a trial to a program that is starting beside this one.
func (s *startup) TakeBack(ctx context.Context) {
	upkeepOf(s.n).giveUp(s)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackLimit)
	defer cancel()
	if err := s.takeBackAbandoned(ctx, s.n, s.trials); err != nil && s.trials != nil {
		hook.NodeOf(s.n).Logger().Warn("a failed start could not take back all that it had built; "+
			"the next Prepare does", "table", s.name, "indexes", s.trials, "error", err)
	}
}

// readAccepted returns the declarations that have passed, with the types that v0.7 has accepted.
func (t *table) readAccepted(r kv.Reader) (a tableformat.Accepted, _ tableformat.Types, _ error) {
	types, err := readTypes(r, t.keys)
	if err != nil {
		return a, types, err
	}
	it, err := lookUp(r, t.keys.Accepted())
	if err != nil {
		return a, types, err
	}
	if a, err = tableformat.DecodeAccepted(it.Value); err != nil {
		return a, types, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, t.keys.Accepted())
	}
	a.Adopt(types)
	return a, types, nil
}
