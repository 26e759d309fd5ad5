package format

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/survey"
)

// This file says whether a migration may run, and in which state it is. The state follows from
// the stored keys, by the rules that the batches use.

// The states of a migration.
const (
	MigrationWaiting  = "waiting"
	MigrationRunning  = "running"
	MigrationFailing  = "failing"
	MigrationStalled  = "stalled"  // it may run, but no batch has ended for stalledAfter
	MigrationOutdated = "outdated" // see Migrations.IsOutdated
	MigrationDone     = "done"
)

// What a migration can wait for.
const (
	WaitsForProgram     = "program"     // the end of one that does not know it
	WaitsForMigration   = "migration"   // one that is before it in the line
	WaitsForDeclaration = "declaration" // it has begun, and the running programs only allow it
	WaitsForLevel       = "level"       // the feature level that has markers and ranks
)

const stalledAfter = 2 * time.Minute

// Wait is what a migration waits for. It is zero if the migration may run.
type Wait struct {
	For       string
	Hosts     []string // that run such a program; sorted
	Migration string   // the earlier one, as TABLE/NAME
}

// Site is a node on which migrations are run or looked at.
type Site struct {
	node *kv.Node
	ID   string
}

// SiteOf returns the Site of a node.
func SiteOf(n *kv.Node) Site { return Site{n, n.Status().ID} }

// isAlone reports whether no other process can reach the store.
func (s Site) isAlone() bool {
	info, listed := hook.NodeOf(s.node).View().Nodes[cluster.NodeID(s.ID)]
	return listed && (info.Addr == "" || info.Addr == survey.LoneAddr)
}

// Running returns the programs of a roster that may be running. A lone host need not wait until
// others have fallen silent, such as those of the cluster whose backup it has restored.
func (s Site) Running(r Roster) []Program {
	if !s.isAlone() {
		return r.Programs
	}
	return slices.DeleteFunc(slices.Clone(r.Programs),
		func(p Program) bool { return !slices.Contains(p.Nodes, s.ID) })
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
	// Wait is also set for an outdated migration, while a program runs that does not know it.
	Wait Wait
}

// States returns the migrations of a table that a running program declares, or that are under way.
// One that is outdated counts while a program runs that names it, or that has outdated it.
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
		declared := slices.DeleteFunc(slices.Clone(p.Migrations), IsExpires)
		first := all.First(declared)
		for _, name := range declared {
			behind := l.Name() + "/" + first
			if name == first {
				behind = roster.Behind
			}
			add(name, WaitBehind(behind))
		}
	}
	for _, m := range slices.Concat(all.Done, all.Begun) {
		isConcerned := func(p Program) bool {
			return p.Knows(m.Name) || p.Executable == m.OutdatedBy
		}
		switch {
		case IsExpires(m.Name): // it is of no use without a program that has this version
		case all.HasBegun(m.Name):
			add(m.Name, Wait{For: WaitsForDeclaration})
		case all.IsOutdated(m.Name) && slices.ContainsFunc(running, isConcerned):
			add(m.Name, Wait{})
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
	m := MigrationState{Migration: all.Named(name), Table: l.Name()}
	stage := all.StageOf(name)
	switch stage {
	case StageDone:
		m.State = MigrationDone
		return m
	case StageOutdated:
		m.State = MigrationOutdated
		m.Wait = s.Obstacle(r, name)
		return m
	case StageNew:
		m.Migration = Migration{Name: name}
	}
	m.Wait = s.Obstacle(r, name)
	if m.Wait.For == "" {
		m.Wait = otherwise
	}
	switch {
	case m.Wait.For != "":
		m.State = MigrationWaiting
	case m.Error != "":
		m.State = MigrationFailing
	case stage == StageBegun && s.node.Now().Sub(m.At) > stalledAfter:
		m.State = MigrationStalled
	default:
		m.State = MigrationRunning
	}
	return m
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
