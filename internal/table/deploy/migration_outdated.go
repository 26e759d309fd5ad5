package deploy

import (
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file lets a build from before a migration mark that as outdated, in the transaction that
// first changes one of the table's records. Package table makes that write, and this file tells it
// which migrations are concerned.
//
// A build predates a migration if some build of its program has named that, it does not name it
// itself, and it is older than the first start that has required it. So rollbacks and reverts
// count. Tools do not, and neither do the releases that follow Options.Requires.

// setPredated tells package table which migrations the build's writes outdate: those of names that
// have begun or are done.
func (s *startup) setPredated(names []string, all format.Migrations) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !all.HasBegun(name) && !all.IsDone(name)
	})
	tables := hook.Attached[table.PredatedTables](s.n)
	if len(names) == 0 {
		tables.Delete(s.Table)
		return
	}
	tables.Store(s.Table, table.Predated{Build: s.entry.Executable, Names: names})
}

// namedMigrations returns those that the build declares, requires or allows.
func (s *startup) namedMigrations() []string {
	return slices.DeleteFunc(union(s.entry.Migrations, s.entry.Allows...), format.IsExpires)
}

// acceptMigrations adds the build's migrations to those that its program has named.
func (s *startup) acceptMigrations(tx *kv.Tx, a *format.Accepted) {
	named := s.namedMigrations()
	if len(named) == 0 {
		return
	}
	if a.Named == nil {
		a.Named = map[string][]string{}
	}
	program := UpkeepOf(s.n).program()
	a.Named[program] = union(a.Named[program], named...)
	if a.Required == nil {
		a.Required = map[string]time.Time{}
	}
	for _, name := range s.Options.Requires {
		if _, found := a.Required[name]; !found {
			a.Required[name] = tx.Now().UTC()
		}
	}
}

// findPredated finds the migrations that the build's writes outdate. The build must be in the
// roster, so that no further one begins. It cannot wait until the start is accepted: a later part
// may write.
func (s *startup) findPredated(ctx context.Context) error {
	return steps.Persist(ctx, func() error {
		r := s.n.Reader(ctx)
		accepted, _, err := ReadAccepted(r, s.Table)
		if err != nil {
			return err
		}
		names := s.predatedBy(accepted)
		var all format.Migrations
		if len(names) > 0 {
			all, err = s.Keys.ReadMigrations(s.n.Reader(ctx, kv.Linearizable()))
			if table.UnlessGarbled(err) != nil {
				return err
			}
		}
		s.setPredated(names, all)
		for _, name := range s.PredatedOn(s.n).Names {
			hook.NodeOf(s.n).Logger().Warn("this build is from before a migration, and its first "+
				"write to the table makes that outdated; if it only drops a migration that is "+
				"done, name that in Options.Requires", "table", s.Name, "migration", name)
		}
		return nil
	})
}

// predatedBy returns the migrations that the build predates, whether or not they have begun.
func (s *startup) predatedBy(a format.Accepted) []string {
	own := s.findIn(a)
	named := s.namedMigrations()
	var names []string
	for _, name := range a.Named[UpkeepOf(s.n).program()] {
		required, isRequired := a.Required[name]
		isNewer := isRequired && (own == nil || !own.At.Before(required))
		if !isNewer && !slices.Contains(named, name) {
			names = append(names, name)
		}
	}
	return names
}

// watchPredated spares the build's writes their look at the migrations, once those are outdated. A
// write cannot decide that itself, because what it reads may never commit.
func (s *startup) watchPredated(superseded context.Context) {
	left := func() []string { return s.PredatedOn(s.n).Names }
	if left() == nil {
		return
	}
	s.n.Go(func(ctx context.Context) {
		for left() != nil {
			if !steps.Sleep(ctx, LookEvery) || superseded.Err() != nil {
				return
			}
			all, err := s.lookUpMigrations(ctx)
			if err != nil {
				continue
			}
			s.setPredated(left(), all)
		}
	})
}
