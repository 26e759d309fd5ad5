package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file judges a start by the migrations that it names, and sets the fence of Options.Requires.
//
// A start is judged twice: before it changes anything, and in the transaction that accepts it. That
// transaction reads the roster and the fences, and enters the one or sets the other. So a fence and
// a program without its name are never both accepted.

// strangerError refuses a fence while other programs do not name the migration.
type strangerError struct {
	table, migration string
	programs         []rosterEntry
}

func (e *strangerError) Error() string {
	return fmt.Sprintf("%v: it requires the migration %q of table %q, and %s", table.ErrSchema,
		e.migration, e.table, e.explain())
}

func (e *strangerError) Unwrap() error { return table.ErrSchema }

func (e *strangerError) explain() string {
	return fmt.Sprintf("a program that does not name it runs on %q; stop that program, or, only "+
		"if it works with the migrated records, add the name to its Options.Allows",
		e.programs[0].Nodes)
}

// required returns the migrations of Options.Requires. The pass of an ExpiresVersion needs no name.
func (s *startup) required() []string {
	return slices.DeleteFunc(union(nil, s.Options.Requires...), format.IsExpires)
}

// checkMigrations refuses a start that lacks the name of a fence, or whose Options.Requires cannot
// set one. A stranger may be dead, and still in the roster. So the start waits until one renews its
// entry, or all have timed out.
func (s *startup) checkMigrations(ctx context.Context) error {
	var before *strangerError
	for {
		err := steps.Transact(ctx, s.n,
			func(tx *kv.Tx) error { return s.judgeMigrations(tx, false) })
		now, hasStrangers := errors.AsType[*strangerError](err)
		if !hasStrangers {
			return err
		}
		if before == nil {
			before = now
			hook.NodeOf(s.n).Logger().Warn("a migration is newly required, and the start waits to "+
				"see whether a program that does not name it still runs", "table", s.Name,
				"migration", now.migration, "hosts", now.programs[0].Nodes, "limit", SilenceLimit)
			s.enterOtherRosters(ctx)
		}
		// This enters the roster, and takes the silent programs out.
		var running roster
		if err := s.edit(ctx, func(_ *kv.Tx, all *notes) { running = all.roster }); err != nil {
			return err
		}
		if before == now { // entering the roster may have renewed an entry
			before.programs = running.Programs
		} else if now.hasRenewedSince(before) {
			return now
		}
		if !steps.Sleep(ctx, SweepRest) {
			return fmt.Errorf("the migration %q of table %q is newly required, and a program that "+
				"does not name it may still run: %w", now.migration, s.Name, ctx.Err())
		}
	}
}

// hasRenewedSince reports whether a stranger has shown a sign of life, and keeps only those.
func (e *strangerError) hasRenewedSince(before *strangerError) bool {
	e.programs = slices.DeleteFunc(e.programs, func(p rosterEntry) bool {
		return slices.ContainsFunc(before.programs,
			func(old rosterEntry) bool { return old.Is(p) && old.Seen.Equal(p.Seen) })
	})
	return len(e.programs) > 0
}

// judgeMigrations is one of the two judgements. With accepts, it sets the fences.
//
// In an empty table, the first one already notes the required migrations as done. A later part may
// add records, which would refuse the hosts that start beside this one.
func (s *startup) judgeMigrations(tx *kv.Tx, accepts bool) error {
	required := s.required()
	// Most starts read only this key, and so do not conflict with a migration's batches.
	tracked, err := s.readTracked(tx)
	if table.UnlessGarbled(err) != nil {
		return err
	}
	if !slices.ContainsFunc(required, func(name string) bool { return !tracked.Of(name).Fenced }) {
		return s.CheckFences(tracked)
	}
	_, err = editMigrations(tx, s.Table, func(all *format.Migrations) error {
		for _, name := range required {
			if err := s.require(tx, all, name, accepts); err != nil {
				return err
			}
		}
		return s.CheckFences(all.Tracked)
	})
	return err
}

func (s *startup) readTracked(r kv.Reader) (format.Tracked, error) {
	it, err := table.LookUp(r, s.Keys.TrackedMigrations())
	if err != nil || !it.Exists() {
		return nil, err
	}
	return format.DecodeTracked(it.Value)
}

// require judges one name of Options.Requires. Below feature level 12 it sets no fence, and the
// migration then counts as forgotten, like one that v0.9 has required. Otherwise a program without
// the name, which may run at that level, could not restart after the level has risen.
func (s *startup) require(tx *kv.Tx, all *format.Migrations, name string, accepts bool) error {
	tracking := all.Tracked.Of(name)
	if all.HasPassed(name) && (tracking.Fenced || tracking.Forgotten) {
		return nil
	}
	setsFence := hasMarkers(s.n) && !tracking.Forgotten
	var strangers *strangerError
	if setsFence {
		it, err := table.LookUp(tx, s.Keys.Roster())
		if err != nil {
			return err
		}
		strangers = s.findStrangers(format.DecodeRoster(it.Value), name)
	}
	err := s.checkDone(tx, all, name)
	switch {
	case strangers != nil && errors.Is(err, table.ErrSchema):
		return fmt.Errorf("%w; besides, %s", err, strangers.explain())
	case err != nil:
		return err
	case strangers != nil:
		return strangers
	case setsFence:
		all.EndCatchUp(name)
		*all.Track(name) = format.Tracking{Name: name, Fenced: accepts || tracking.Fenced,
			Overtaken: tracking.Overtaken}
	case accepts:
		all.Forget(name)
	}
	return nil
}

// findStrangers returns the programs on other nodes that do not name a migration, or nil.
func (s *startup) findStrangers(r roster, name string) *strangerError {
	site := format.SiteOf(s.n)
	found := &strangerError{table: s.Name, migration: name}
	for _, p := range site.Running(r) {
		if !p.Knows(name) && !slices.Equal(p.Nodes, []string{site.ID}) {
			found.programs = append(found.programs, p)
		}
	}
	if found.programs == nil {
		return nil
	}
	return found
}

// checkDone fails unless a migration is done. In an empty table it notes it as done.
func (s *startup) checkDone(tx *kv.Tx, all *format.Migrations, name string) error {
	if all.IsDone(name) {
		return nil
	}
	last, err := lastID(tx, s.Table)
	if err != nil {
		return err
	}
	if last == nil {
		all.SetPassed(name, 0, tx.Now())
		return nil
	}
	refusal := fmt.Errorf("%w: it requires the migration %q of table %q", table.ErrSchema, name,
		s.Name)
	const deploy = "deploy a release that declares the migration, and wait until `kvctl status` " +
		"says that it is done"
	if all.StageOf(name) == format.StageAbandoned {
		return fmt.Errorf("%w, which was forgotten before it was done; declare its function under "+
			"a new name, let it skip the records that are migrated already, and then require that "+
			"name; or, only if this program works with records that are not migrated, remove the "+
			"name from Options.Requires", refusal)
	}
	if !all.HasPassed(name) {
		return fmt.Errorf("%w, which is not done; %s", refusal, deploy)
	}
	if !all.IsOutdated(name) {
		marked, err := s.Keys.FirstMarked(tx, name)
		if err != nil || marked == "" {
			return err
		}
	}
	return fmt.Errorf("%w, which is not done, because a program that does not name it has written "+
		"since; %s; or, only if those records need no migration, run `kvctl migration forget "+
		"%s %s`",
		refusal, deploy, s.Name, name)
}

// warnOfMigrations logs what an operator must know about the migrations of a start that goes ahead.
func (s *startup) warnOfMigrations(all format.Migrations) {
	log := hook.NodeOf(s.n).Logger().With("table", s.Name)
	for _, m := range s.Unnamed(all.Tracked) {
		log.Warn("this program does not name a migration that has begun, so its writes are marked "+
			"for that. "+format.UnnamedAdvice, "migration", m.Name)
	}
	for _, m := range s.toRun {
		if all.StageOf(m.Name) == format.StageAbandoned {
			log.Warn("a migration was forgotten before it was done, and never runs again; remove "+
				"it, or give it a new name and let it skip the records that are migrated already",
				"migration", m.Name)
		}
	}
	if name := all.FirstToAccept(); name != "" {
		log.Warn("a rollback's writes were not migrated, and the table's later migrations wait "+
			"for `kvctl migration accept`", "migration", name)
	}
}
