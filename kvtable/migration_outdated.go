package kvtable

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// This file lets a build from before a migration mark that as outdated, in the transaction that
// first changes one of the table's records.
//
// A build predates a migration if some build of its program has named that, it does not name it
// itself, and it is older than the first start that has required it. So rollbacks and reverts
// count. Tools do not, and neither do the releases that follow Options.Requires.

// predated has the migrations that a build's next write to a table outdates.
type predated struct {
	build string // as the roster names it
	names []string
}

// predatedTables maps each *table of a node that has such migrations to its predated.
type predatedTables struct{ sync.Map }

func (t *table) predatedOn(n *kv.Node) predated {
	stored, _ := hook.Attached[predatedTables](n).Load(t)
	p, _ := stored.(predated)
	return p
}

// setPredated keeps those of some migrations that have begun or are done.
func (s *startup) setPredated(names []string, all format.Migrations) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !all.HasBegun(name) && !all.IsDone(name)
	})
	tables := hook.Attached[predatedTables](s.n)
	if len(names) == 0 {
		tables.Delete(s.table)
		return
	}
	tables.Store(s.table, predated{s.entry.Executable, names})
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
	program := upkeepOf(s.n).program()
	a.Named[program] = union(a.Named[program], named...)
	if a.Required == nil {
		a.Required = map[string]time.Time{}
	}
	for _, name := range s.options.Requires {
		if _, found := a.Required[name]; !found {
			a.Required[name] = tx.Now().UTC()
		}
	}
}

// findPredated finds the migrations that the build's writes outdate. The build must be in the
// roster, so that no further one begins. It cannot wait until the start is accepted: a later part
// may write.
func (s *startup) findPredated(ctx context.Context) error {
	return persist(ctx, func() error {
		r := s.n.Reader(ctx)
		accepted, _, err := s.readAccepted(r)
		if err != nil {
			return err
		}
		names := s.predatedBy(accepted)
		var all format.Migrations
		if len(names) > 0 {
			all, err = s.keys.ReadMigrations(s.n.Reader(ctx, kv.Linearizable()))
		}
		if unlessGarbled(err) != nil {
			return err
		}
		s.setPredated(names, all)
		for _, name := range s.predatedOn(s.n).names {
			hook.NodeOf(s.n).Logger().Warn("this build is from before a migration, and its first "+
				"write to the table makes that outdated; if it only drops a migration that is done, "+
				"name that in Options.Requires", "table", s.name, "migration", name)
		}
		return nil
	})
}

// predatedBy returns the migrations that the build predates, whether or not they have begun.
func (s *startup) predatedBy(a format.Accepted) []string {
	own, named := s.findIn(a), s.namedMigrations()
	var names []string
	for _, name := range a.Named[upkeepOf(s.n).program()] {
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
	left := func() []string { return s.predatedOn(s.n).names }
	if left() == nil {
		return
	}
	s.n.Go(func(ctx context.Context) {
		for left() != nil && sleep(ctx, lookEvery) && superseded.Err() == nil {
			if all, err := s.lookUpMigrations(ctx); err == nil {
				s.setPredated(left(), all)
			}
		}
	})
}

// outdatedNote is the key of the note that a transaction has outdated the migrations of a table.
type outdatedNote struct{ *table }

// noteWrite follows the write of a record. old may be nil. A change of only its index keys or its
// expiry outdates nothing.
func (t *table) noteWrite(tx *kv.Tx, old, next *record) error {
	if old != nil && bytes.Equal(old.Data, next.Data) {
		return nil
	}
	return t.outdateMigrations(tx)
}

// outdateMigrations belongs to each transaction that changes or deletes a record. An error is one
// of the store, and so fails the transaction by itself.
func (t *table) outdateMigrations(tx *kv.Tx) error {
	d := doorOf(tx)
	p := t.predatedOn(d.Node())
	if p.names == nil || d.Notes().Get(outdatedNote{t}) != nil {
		return nil
	}
	all, err := t.keys.ReadMigrations(tx)
	if err != nil {
		return unlessGarbled(err)
	}
	for _, name := range p.names {
		if all.HasBegun(name) || all.IsDone(name) {
			t.keys.WriteOutdated(tx, &all, name, p.build)
		}
	}
	d.Notes().Set(outdatedNote{t}, true)
	return nil
}

// outdateMigrations calls that method of each table in which the cascade deletes or detaches.
func (c *cascade) outdateMigrations() error {
	for _, u := range c.updates {
		if err := u.table.outdateMigrations(c.tx); err != nil {
			return err
		}
	}
	for _, part := range c.parts {
		if len(part.records) == 0 {
			continue
		}
		if err := part.table.outdateMigrations(c.tx); err != nil {
			return err
		}
	}
	return nil
}
