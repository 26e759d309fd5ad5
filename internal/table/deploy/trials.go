package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has what a start builds before it is accepted.
//
// New uniqueness and a new sum can refuse the writes of the release before, so they are on trial.
// Whoever finds a trial that no program in the roster declares takes it back: the start that has
// failed, or after a crash any other program.
//
// A new plain index refuses nobody, and keeps its progress. But it is a draft: if the next try may
// have another function, which is the usual way to get rid of duplicates, it is built again.
//
// Before Prepare registers a new sum or new uniqueness, it notes them in the roster. What an
// accepted start is still building is not new. kvhost puts a trial.Set into the context of its
// parts. Once the routes exist, one transaction accepts all tables: it ends their trials and stores
// their declarations. The references follow. A bare Prepare accepts itself.
//
// A trial is taken back in a transaction on the roster and the schema. A start that fails first
// leaves the roster. So a host that fails takes nothing from another host of its release that is
// still starting. A bare Prepare whose context ends counts as killed, so that the next call
// continues its build.

// draftOf returns a hash that stands for the function of an index in this build.
func (s *startup) draftOf(x *table.Index) string {
	return format.HashOf(s.entry.Executable, x.Declaration().Label())
}

// noteTrials enters the start's trials and drafts into the roster. It must come before the indexes
// are registered.
func (s *startup) noteTrials(_ *kv.Tx, all *notes) {
	r := &all.roster
	s.trials = nil
	for _, x := range s.Indexes {
		stored := all.schema.Named(x.Name)
		isMissing := (x.Sum && !stored.Built) || (x.Unique && !stored.Claimed)
		// A build that is under way without a trial belongs to an accepted start.
		isUnderWay := stored.Kept() && (stored.Sum || stored.Unique)
		if isMissing && (!isUnderWay || slices.Contains(r.Trials, x.Name)) {
			s.trials = append(s.trials, x.Name)
		}
		if !stored.Kept() {
			if r.Drafts == nil {
				r.Drafts = map[string]string{}
			}
			r.Drafts[x.Name] = s.draftOf(x)
		}
	}
	r.Trials = union(r.Trials, s.trials...)
}

// endTrials makes permanent what the program declares. It fails if others have taken some back.
func (s *startup) endTrials(all *notes) error {
	r := &all.roster
	for _, name := range s.trials {
		stored := all.schema.Named(name)
		if !slices.Contains(r.Trials, name) && !stored.Claimed && !stored.Sum {
			return fmt.Errorf("%w: %s was taken back while this program was out of contact; start "+
				"it again", table.ErrSchema, s.IndexNamed(name).Title())
		}
	}
	r.Trials = slices.DeleteFunc(r.Trials,
		func(name string) bool { return slices.Contains(s.entry.Restricts, name) })
	for _, x := range s.Indexes {
		delete(r.Drafts, x.Name)
	}
	return nil
}

// abandonedTrial returns the name of one that no running program declares, or "".
func (all *notes) abandonedTrial() string {
	for _, name := range all.roster.Trials {
		declares := func(p rosterEntry) bool { return slices.Contains(p.Restricts, name) }
		if !slices.ContainsFunc(all.roster.Programs, declares) {
			return name
		}
	}
	return ""
}

// takeBackAbandoned ends the uniqueness, and drops the sums, of all abandoned trials.
func takeBackAbandoned(ctx context.Context, n *kv.Node, t *table.Table) error {
	var sums []format.Index
	for {
		var abandoned string
		var next format.Index
		err := steps.Transact(ctx, n, func(tx *kv.Tx) error {
			abandoned = "" // an earlier run may have found one
			return editNotesIn(tx, n, t, func(all *notes) {
				abandoned = all.abandonedTrial()
				if abandoned != "" {
					next = takeBackTrial(tx, t, all, abandoned)
				}
			})
		})
		if err != nil {
			return err
		}
		if abandoned == "" {
			break
		}
		if next.Dropped {
			sums = append(sums, next)
		}
	}
	// This may take long, and refuses nobody, so it comes last.
	for _, x := range sums {
		if err := indexing.DeleteIndexKeys(ctx, n, t, x); err != nil {
			return err
		}
	}
	return nil
}

// takeBackTrial drops a sum, or ends the uniqueness of an index. It returns the index as the schema
// has it afterwards.
func takeBackTrial(tx *kv.Tx, t *table.Table, all *notes, name string) format.Index {
	r := &all.roster
	r.Trials = slices.DeleteFunc(r.Trials, func(other string) bool { return other == name })
	stored := all.schema.Named(name)
	next := stored
	if stored.Sum {
		next = stored.AsDropped()
	}
	next.Unique = false
	next.Claimed = false
	if next != stored {
		t.Keys.Replace(tx, all.schema, stored, next)
	}
	return next
}

// undoFailedStarts enters the program into the roster, and undoes what failed starts have left. If
// the program lacks a unique index that is on trial, it waits to see whether that start has died.
func (s *startup) undoFailedStarts(ctx context.Context) error {
	lacksUnique := func(x format.Index) bool {
		return x.Kept() && x.Unique && s.IndexNamed(x.Name) == nil
	}
	began := clock.Start()
	for {
		if err := unlessFull(takeBackAbandoned(ctx, s.n, s.Table)); err != nil {
			return err
		}
		var all *notes
		err := steps.Persist(ctx, func() (err error) {
			all, _, err = readNotes(s.n.Reader(ctx, kv.Linearizable()), s.Table)
			return err
		})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all.schema.Indexes, lacksUnique)
		if i < 0 {
			return s.dropOtherDrafts(ctx, all)
		}
		name := all.schema.Indexes[i].Name
		isOnTrial := slices.Contains(all.roster.Trials, name)
		// By then, a start that has died has left the roster.
		hasWaitedEnough := began.Elapsed() > SilenceLimit+LookEvery
		if !isOnTrial || hasWaitedEnough {
			return table.LacksUniqueError(s.Name, name)
		}
		s.enterOtherRosters(ctx)
		if !steps.Sleep(ctx, SweepRest) {
			return table.LacksUniqueError(s.Name, name)
		}
	}
}

// dropOtherDrafts drops each draft that an earlier try may have built with another function.
func (s *startup) dropOtherDrafts(ctx context.Context, all *notes) error {
	for _, x := range s.Indexes {
		isOther := func(all *notes) bool {
			draft, found := all.roster.Drafts[x.Name]
			return found && draft != s.draftOf(x) && all.schema.Named(x.Name).Kept() &&
				!all.isShared(s.entry.Build(), x.Name)
		}
		if !isOther(all) {
			continue
		}
		err := s.edit(ctx, func(tx *kv.Tx, all *notes) {
			if isOther(all) {
				stored := all.schema.Named(x.Name)
				s.Keys.Replace(tx, all.schema, stored, stored.AsDropped())
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
