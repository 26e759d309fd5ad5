package format

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
)

// This file says whether a migration may run, and in which state it is. The state follows from
// the stored keys, by the rules that the batches use.

// The states of a migration.
const (
	MigrationWaiting = "waiting"
	MigrationRunning = "running"
	MigrationFailing = "failing"
	MigrationStalled = "stalled" // it may run, but no batch has ended for stalledAfter
	MigrationDone    = "done"
)

// What a migration can wait for.
const (
	WaitsForProgram     = "program"     // the end of one that does not know it
	WaitsForMigration   = "migration"   // one that is before it in the line
	WaitsForDeclaration = "declaration" // it has begun, and the running programs only allow it
	WaitsForDecision    = "decision"    // kvctl migration repeat, or accept
	WaitsForLevel       = "level"       // the feature level that has markers and ranks
)

// UnnamedAdvice is for a running program that does not name a migration which has begun.
const UnnamedAdvice = "If this is a rollback, do nothing. If you have removed the migration for " +
	"good, put its name into Options.Allows, or run `kvctl migration forget`."

// DecisionAdvice is for a migration whose function would change migrated records again. See
// Tracking.Overtaken for the last parameter.
func DecisionAdvice(table, name string, isOvertaken bool) string {
	if isOvertaken {
		return fmt.Sprintf("Waiting is safe, and neither answer can be undone. A later migration "+
			"or release may have cleared what its function reads, so a repeat can erase data, even "+
			"that of a copy. It is safer to do its work on those records yourself, and then to run "+
			"`kvctl migration accept %[1]s %[2]s`. `kvctl scan -keys %[3]s%[1]s/d/%[2]s/` lists "+
			"them. Only if its input is still there, and it does no harm twice, run `kvctl "+
			"migration repeat %[1]s %[2]s`.", table, name, Root)
	}
	return fmt.Sprintf("Waiting is safe, and neither answer can be undone. If its function does "+
		"no harm twice, as a copy does, run `kvctl migration repeat %[1]s %[2]s`. If each record "+
		"must get it only once, as with a bonus, run `kvctl migration accept %[1]s %[2]s`.",
		table, name)
}

// NeedsLevel reports whether the next step of a migration relies on markers. A pass that an earlier
// release has begun goes on without them.
func (all Migrations) NeedsLevel(name string) bool {
	return !all.HasBegun(name) || all.IsOutdated(name)
}

// SilenceLimit is after how long a silence a program beside others counts as ended.
const SilenceLimit = time.Minute

const stalledAfter = 2 * time.Minute

// Wait is what a migration waits for. It is zero if the migration may run.
type Wait struct {
	For       string
	Hosts     []string // that run such a program; sorted
	Migration string   // the earlier one, as TABLE/NAME
}

// Obstacle returns what keeps a migration from its next batch.
func (s Site) Obstacle(r Roster, name string) (w Wait) {
	for _, p := range s.Running(r) {
		if !p.Knows(name) {
			w.For = WaitsForProgram
			w.Hosts = append(w.Hosts, p.Nodes...)
		}
	}
	slices.Sort(w.Hosts)
	w.Hosts = slices.DeleteFunc(slices.Compact(w.Hosts), func(id string) bool { return id == "" })
	return w
}

// MigrationState is a migration as the status and the metrics show it.
type MigrationState struct {
	Migration
	Table, State string
	Wait         Wait
	// UnnamedOn has the hosts whose programs mark their writes, because they do not name it.
	UnnamedOn []string
	// OnlyAccept says that it waits for a decision, and that its function must not run again.
	OnlyAccept bool
	// Overtaken is Tracking.Overtaken.
	Overtaken bool
}

// States returns the migrations of a table that a running program declares, or that are under way.
// One that is done also counts while a program runs that does not name it.
func (s Site) States(ctx context.Context, l Layout) ([]MigrationState, error) {
	all, roster, err := l.ReadMigrationsAndRoster(s.node.Reader(ctx))
	if err != nil {
		return nil, err
	}
	var states []MigrationState
	add := func(name string, otherwise Wait) {
		if !slices.ContainsFunc(states, func(m MigrationState) bool { return m.Name == name }) {
			states = append(states, s.stateOf(l, all, roster, name, otherwise))
		}
	}
	running := s.Running(roster)
	for _, p := range running {
		first := all.First(p.Migrations)
		for _, name := range p.Migrations {
			if IsExpires(name) || all.StageOf(name) == StageAbandoned {
				continue
			}
			behind := l.Name() + "/" + first
			if name == first {
				behind = roster.Behind
			}
			add(name, WaitBehind(behind))
		}
	}
	for _, name := range all.Names() {
		isHeeded := all.Tracked.Heeds(name)
		// An outdated migration that no start has declared since v0.9 was given up.
		hasWorkLeft := all.StageOf(name) == StageBegun && (isHeeded || !all.IsOutdated(name))
		if hasWorkLeft || all.NeedsAccept(name) || s.unnamedOn(all, roster, name) != nil {
			add(name, Wait{For: WaitsForDeclaration})
		}
	}
	expiry, err := s.expiryStates(s.node.Reader(ctx), l, all)
	return append(states, expiry...), err
}

// WaitBehind returns the wait for a migration, which is given as TABLE/NAME, or none for "".
func WaitBehind(migration string) Wait {
	if migration == "" {
		return Wait{}
	}
	return Wait{For: WaitsForMigration, Migration: migration}
}

// stateOf returns the state of a migration. If it has no Obstacle, it waits for otherwise.
func (s Site) stateOf(
	l Layout, all Migrations, r Roster, name string, otherwise Wait,
) MigrationState {
	m := MigrationState{Migration: all.Progress(name), Table: l.Name()}
	m.UnnamedOn = s.unnamedOn(all, r, name)
	m.OnlyAccept = all.NeedsAccept(name)
	m.Overtaken = all.Tracked.Of(name).Overtaken
	stage := all.StageOf(name)
	if stage == StageDone && !m.OnlyAccept {
		m.State = MigrationDone
		return m
	}
	obstacle := s.Obstacle(r, name)
	switch {
	case m.OnlyAccept:
		m.Wait.For = WaitsForDecision
	case obstacle.For != "":
		m.Wait = obstacle
	case otherwise.For != "":
		m.Wait = otherwise
	case all.NeedsLevel(name) && !hook.Has(s.node, feature.DirtyMarkers):
		m.Wait.For = WaitsForLevel
	case m.Undecided > 0 && m.Error == "":
		m.Wait.For = WaitsForDecision
	}
	switch {
	case m.Wait.For != "":
		m.State = MigrationWaiting
	case m.Error != "":
		m.State = MigrationFailing
	case !m.At.IsZero() && s.node.Now().Sub(m.At) > stalledAfter:
		m.State = MigrationStalled
	default:
		m.State = MigrationRunning
	}
	return m
}

// unnamedOn returns the hosts whose writes get markers for a migration.
func (s Site) unnamedOn(all Migrations, r Roster, name string) []string {
	if !all.Tracked.Heeds(name) || all.Tracked.Of(name).Fenced {
		return nil
	}
	return s.Obstacle(r, name).Hosts
}

// MigrationFigures is a MigrationState for package kvprom. That module must build with releases
// which lack this file. So it spells out the same unnamed type, and the type must never change.
type MigrationFigures = struct {
	Table, Name, State, WaitsFor string
	Hosts                        []string
	Records, Expected            int64
	Left                         time.Duration
}

// ShowMigrations gives package kvprom the function that reads the migrations of a node's tables.
func ShowMigrations(n *kv.Node, read func(context.Context) []MigrationFigures) {
	hook.Attached[atomic.Pointer[func(context.Context) []MigrationFigures]](n).Store(&read)
}

// Figures returns what the metrics show.
func (m MigrationState) Figures() MigrationFigures {
	return MigrationFigures{Table: m.Table, Name: m.Name, State: m.State, WaitsFor: m.Wait.For,
		Hosts: m.Wait.Hosts, Records: m.Records, Expected: m.Expected, Left: m.Left()}
}
