package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// This file has what a table stores about its migrations. Unlike the notes about programs, it
// describes the records, and so it travels with them in exports and backups.

// ErrMigrationsFormat means that a key under Layout.AllMigrations holds something else. That must
// not count as nothing, or the migrations would run again.
var ErrMigrationsFormat = errors.New(
	"the table's list of migrations is in no format that this release knows")

// AllMigrations returns the prefix of the four keys below. It sorts before the records,
// so an import meets it first.
func (l Layout) AllMigrations() []byte { return []byte(l.Prefix + "g/") }

// BegunMigrations returns the key of Migrations.Begun, which each batch writes.
func (l Layout) BegunMigrations() []byte { return []byte(l.Prefix + "g/begun") }

// DoneMigrations returns the key of Migrations.Done. It is apart from the other one, so that a
// transaction which asks whether a migration is done does not conflict with each batch.
func (l Layout) DoneMigrations() []byte { return []byte(l.Prefix + "g/done") }

// TrackedMigrations returns the key of Migrations.Tracked. It is apart from the other two, because
// v0.9 rewrites those without the fields that it does not know.
func (l Layout) TrackedMigrations() []byte { return []byte(l.Prefix + "g/tracked") }

// MigrationsDue exists for a while after kvctl has written the last record of an import or a
// rewind. It has the running programs take up the migrations that are no longer done. They must not
// do so unasked: while records are still arriving, a migration would miss the later ones.
func (l Layout) MigrationsDue() []byte { return []byte(l.Prefix + "g/due") }

// Migrations says which migrations have changed the records of a table.
type Migrations struct {
	// Begun has the migrations whose pass is under way, and the progress of each catch-up. An entry
	// in Done overrides any other entry here.
	Begun []Migration
	// Done has those whose pass has ended, without positions, hosts and errors.
	Done    []Migration
	Tracked Tracked
}

// Migration says how far a migration has got.
type Migration struct {
	Name string `json:"name"`
	// Outdated makes v0.9 distrust the migration. Use Migrations.IsOutdated to read it.
	Outdated bool `json:"outdated,omitempty"`
	// OutdatedBy is the Program.Executable of v0.9 whose write has caused that, or byMarkers.
	OutdatedBy string `json:"outdatedBy,omitempty"`

	// After and Last are IDs as they are stored. The pass has met the records up to After, and ends
	// with Last.
	After []byte `json:"after,omitempty"`
	Last  []byte `json:"last,omitempty"`

	Records  int64         `json:"records,omitempty"`  // that it has passed
	Expected int64         `json:"expected,omitempty"` // in all; 0 until they are counted
	Worked   time.Duration `json:"worked,omitempty"`   // for Records, without waits and failures

	// Host has made the last batch, or has met Error. At is when.
	Host   string    `json:"host,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Error  string    `json:"error,omitempty"`
	Record []byte    `json:"record,omitempty"` // the key of the one that has caused Error, if any

	// CatchUp says that the entry is about the work that follows the pass.
	CatchUp bool `json:"catchUp,omitempty"`
	// Cursor is the last stored ID that the present round of the catch-up has met. In an outdated
	// migration, it is the last one that has got its marker.
	Cursor []byte `json:"cursor,omitempty"`
	// Skipped counts the changed records that the present round has left for a decision.
	Skipped int64 `json:"skipped,omitempty"`
	// Undecided is the Skipped of the last whole round, and Example is the key of such a record.
	Undecided int64  `json:"undecided,omitempty"`
	Example   []byte `json:"example,omitempty"`
}

// Left estimates how long the migration still takes. It is negative if that is not known.
func (m Migration) Left() time.Duration {
	if m.Expected == 0 || m.Records == 0 {
		return -1
	}
	share := float64(max(m.Expected-m.Records, 0)) / float64(m.Records)
	return time.Duration(share * float64(m.Worked))
}

// HasRangeOf reports whether the same records are left for two migrations.
func (m Migration) HasRangeOf(other Migration) bool {
	return bytes.Equal(m.After, other.After) && bytes.Equal(m.Last, other.Last)
}

// IsAhead reports whether the pass has yet to meet a stored ID.
func (m Migration) IsAhead(id string) bool { return id > string(m.After) && id <= string(m.Last) }

func indexOfMigration(list []Migration, name string) int {
	return slices.IndexFunc(list, func(m Migration) bool { return m.Name == name })
}

// IsExpires reports whether a name is that of the pass which applies an Options.ExpiresVersion.
func IsExpires(name string) bool {
	version, found := strings.CutPrefix(name, ExpiresMigration)
	return found && version != "" && strings.Trim(version, "0123456789") == ""
}

// Stage is how far a migration has got.
type Stage int

// The stages. In a line of migrations, those with a lower one go first.
const (
	StageBegun Stage = iota // its pass or its catch-up has work left
	StageNew
	StageDone
	StageAbandoned // it was forgotten before its pass had ended, and never runs again
)

// StageOf returns the stage of a migration. It goes by Tracking.Marked, which may outlast the last
// marker for a moment.
func (all Migrations) StageOf(name string) Stage {
	tracking := all.Tracked.Of(name)
	hasWorkLeft := tracking.Marked || all.IsOutdated(name)
	switch {
	case all.HasPassed(name) && (tracking.isFinal() || !hasWorkLeft):
		return StageDone
	case tracking.Forgotten:
		return StageAbandoned
	case all.HasBegun(name):
		return StageBegun
	}
	return StageNew
}

// IsDone reports whether a migration has nothing left to do.
func (all Migrations) IsDone(name string) bool { return all.StageOf(name) == StageDone }

// HasPassed reports whether the pass of a migration has ended. Records may have markers.
func (all Migrations) HasPassed(name string) bool { return indexOfMigration(all.Done, name) >= 0 }

// HasBegun reports whether the pass of a migration has begun. It may have ended too.
func (all Migrations) HasBegun(name string) bool {
	return all.HasPassed(name) || indexOfMigration(all.Begun, name) >= 0
}

// Names returns the migrations that have begun, except the passes for expiries.
func (all Migrations) Names() (names []string) {
	for _, m := range slices.Concat(all.Done, all.Begun) {
		if !IsExpires(m.Name) && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// Named returns what is stored about the pass of a migration. Of one that has not begun, that is
// only the name.
func (all Migrations) Named(name string) Migration {
	for _, list := range [][]Migration{all.Done, all.Begun} {
		if i := indexOfMigration(list, name); i >= 0 {
			return list[i]
		}
	}
	return Migration{Name: name}
}

// Progress returns the entry that the next batch of a migration goes on from: that of its pass, or
// that of its catch-up.
func (all Migrations) Progress(name string) Migration {
	if !all.HasPassed(name) || all.IsDone(name) {
		return all.Named(name)
	}
	if i := indexOfMigration(all.Begun, name); i >= 0 && all.Begun[i].CatchUp {
		return all.Begun[i]
	}
	return Migration{Name: name, CatchUp: true}
}

// First returns the migration whose turn it is, or "" if none has work left. It takes those of a
// Program, in their order.
func (all Migrations) First(names []string) string {
	first, lowest := "", StageDone
	for _, name := range names {
		if stage := all.StageOf(name); stage < lowest && !IsExpires(name) {
			first, lowest = name, stage
		}
	}
	return first
}

// Decode takes in an entry of the table. It ignores other keys than those of migrations.
func (all *Migrations) Decode(l Layout, key, value []byte) (err error) {
	switch {
	case bytes.Equal(key, l.BegunMigrations()):
		all.Begun, err = decodeMigrationList(value)
	case bytes.Equal(key, l.DoneMigrations()):
		all.Done, err = decodeMigrationList(value)
	case bytes.Equal(key, l.TrackedMigrations()):
		all.Tracked, err = DecodeTracked(value)
	}
	return err
}

func decodeMigrationList(value []byte) (list []Migration, _ error) {
	if err := json.Unmarshal(value, &list); err != nil {
		return nil, ErrMigrationsFormat
	}
	if slices.ContainsFunc(list, func(m Migration) bool { return !IsName(m.Name) }) {
		return nil, ErrMigrationsFormat
	}
	return list, nil
}

// EncodeMigrations returns the value for one of the lists of Migrations.
func EncodeMigrations[Entry Migration | Tracking](list []Entry) []byte {
	value, _ := json.Marshal(list) // it has only numbers, texts and times of the cluster
	return value
}

// MigrationKeys returns the keys whose entries DecodeMigrations takes.
func (l Layout) MigrationKeys() [][]byte {
	return [][]byte{l.BegunMigrations(), l.DoneMigrations(), l.TrackedMigrations()}
}

// DecodeMigrations decodes the entries of MigrationKeys.
func (l Layout) DecodeMigrations(items []kv.Item) (Migrations, error) {
	var all Migrations
	for _, it := range items {
		if !it.Exists() {
			continue
		}
		if err := all.Decode(l, it.Key, it.Value); err != nil {
			return Migrations{}, err
		}
	}
	return all, nil
}

// ReadMigrations reads the table's migrations.
func (l Layout) ReadMigrations(r kv.Reader) (Migrations, error) {
	items, err := r.GetMany(l.MigrationKeys())
	if err != nil {
		return Migrations{}, err
	}
	return l.DecodeMigrations(items)
}

// ReadMigrationsAndRoster reads the table's migrations and its roster, in one request.
func (l Layout) ReadMigrationsAndRoster(r kv.Reader) (Migrations, Roster, error) {
	items, err := r.GetMany(append([][]byte{l.Roster()}, l.MigrationKeys()...))
	if err != nil {
		return Migrations{}, Roster{}, err
	}
	all, err := l.DecodeMigrations(items[1:])
	return all, DecodeRoster(items[0].Value), err
}
