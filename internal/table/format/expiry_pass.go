package format

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
)

// This file has what a table stores about the pass Expires.N, which gives the records of lower
// ranks the time of a higher one. Whether it is due follows from Ranks alone. Users see it as a
// migration.

// ExpiresName returns the name of the pass of a rank.
func ExpiresName(rank int) string { return ExpiresMigration + strconv.Itoa(VersionOf(rank)) }

// ExpiryPass returns the key of the table's ExpiryPass.
func (l Layout) ExpiryPass() []byte { return []byte(l.Prefix + "b/expires") }

// ExpiryPass says how far the last pass has got. It has no Last, and ends with the table.
type ExpiryPass struct {
	Migration
	Rank   int  `json:"rank"`
	IsOver bool `json:"over,omitempty"`
}

// IsUnderWay reports whether this is a pass of a rank that has begun, and has not ended.
func (p ExpiryPass) IsUnderWay(rank int) bool { return p.Rank == rank && !p.IsOver }

// WriteExpiryPass stores how far a pass has got. The key is reserved, because a full store must
// still show an error.
func (l Layout) WriteExpiryPass(tx *kv.Tx, p ExpiryPass) {
	value, _ := json.Marshal(p) // it has only numbers, texts and a time of the cluster
	tx.Set(l.ExpiryPass(), value, kv.Reserved())
}

// ExpiryState is all that decides whether a pass runs, apart from the table's migrations.
type ExpiryState struct {
	Ranks  Ranks
	Pass   ExpiryPass
	Roster Roster
}

// ReadExpiryState reads the state in one request. A garbled pass counts as none, and begins again.
func (l Layout) ReadExpiryState(r kv.Reader) (ExpiryState, error) {
	items, err := r.GetMany([][]byte{l.SchemaBeside(l.ExpiryPass()), l.ExpiryPass(), l.Roster()})
	if err != nil {
		return ExpiryState{}, err
	}
	schema, err := DecodeSchema(items[0].Value)
	if err != nil {
		return ExpiryState{}, err
	}
	state := ExpiryState{Ranks: schema.Ranks, Roster: DecodeRoster(items[2].Value)}
	if json.Unmarshal(items[1].Value, &state.Pass) != nil {
		state.Pass = ExpiryPass{}
	}
	return state, nil
}

// ExpiryObstacle returns what keeps the pass of a rank from its next batch, apart from the table's
// migrations. It waits for the writers of other ranks, unless they name it in Options.Allows.
func (s Site) ExpiryObstacle(state ExpiryState, rank int) (w Wait) {
	for _, p := range s.Running(state.Roster) {
		isLower := p.Rank() < rank && !state.Ranks.OnlyReads(p.Rank()) &&
			!slices.Contains(p.Allows, ExpiresName(rank))
		if isLower || state.Ranks.Outranks([]Program{p}, rank) {
			w.For = WaitsForProgram
			w.Hosts = append(w.Hosts, p.Nodes...)
		}
	}
	slices.Sort(w.Hosts)
	w.Hosts = slices.DeleteFunc(slices.Compact(w.Hosts), func(id string) bool { return id == "" })
	if w.For == "" && !hook.Has(s.node, feature.ExpiryRanks) {
		w.For = WaitsForLevel
	}
	return w
}

// WaitOfExpiryPass returns the wait for the first of a program's migrations that has work left. One
// that was forgotten has none, although it is never done.
func (l Layout) WaitOfExpiryPass(all Migrations, p Program) Wait {
	for _, name := range p.Migrations {
		stage := all.StageOf(name)
		if !IsExpires(name) && stage != StageDone && stage != StageAbandoned {
			return WaitBehind(l.Name() + "/" + name)
		}
	}
	return Wait{}
}

// expiryStates returns the state of the pass of the highest rank that runs. There is none for the
// version 0, unless its pass is due.
func (s Site) expiryStates(r kv.Reader, l Layout, all Migrations) ([]MigrationState, error) {
	state, err := l.ReadExpiryState(r)
	if err != nil {
		return nil, err
	}
	var highest Program
	for _, p := range s.Running(state.Roster) {
		if p.Rank() > highest.Rank() && state.Ranks.Has(p.Rank()) {
			highest = p
		}
	}
	rank := highest.Rank()
	isDue := state.Ranks.IsDue(rank)
	if !isDue && VersionOf(rank) == 0 {
		return nil, nil
	}
	m := MigrationState{Table: l.Name(), State: MigrationDone}
	if state.Pass.Rank == rank && state.Pass.IsOver != isDue {
		m.Migration = state.Pass.Migration
	}
	m.Name = ExpiresName(rank)
	if !isDue {
		return []MigrationState{m}, nil
	}
	m.Wait = s.ExpiryObstacle(state, rank)
	if m.Wait.For == "" {
		m.Wait = l.WaitOfExpiryPass(all, highest)
	}
	switch {
	case m.Wait.For != "":
		m.State = MigrationWaiting
	case m.Error != "":
		m.State = MigrationFailing
	case state.Pass.IsUnderWay(rank) && s.node.Now().Sub(m.At) > stalledAfter:
		m.State = MigrationStalled
	default:
		m.State = MigrationRunning
	}
	return []MigrationState{m}, nil
}
