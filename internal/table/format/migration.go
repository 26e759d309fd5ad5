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

// AllMigrations returns the prefix of the three keys below. It sorts before the records,
// so an import meets it first.
func (l Layout) AllMigrations() []byte { return []byte(l.Prefix + "g/") }

// BegunMigrations returns the key of Migrations.Begun, which each batch writes.
func (l Layout) BegunMigrations() []byte { return []byte(l.Prefix + "g/begun") }

// DoneMigrations returns the key of Migrations.Done. It is apart from the other one, so that a
// transaction which asks whether a migration is done does not conflict with each batch.
func (l Layout) DoneMigrations() []byte { return []byte(l.Prefix + "g/done") }

// MigrationsDue exists for a while after kvctl has written the last record of an import or a
// rewind. It has the running programs take up the migrations that are no longer done. They must not
// do so unasked: while records are still arriving, a migration would miss the later ones.
func (l Layout) MigrationsDue() []byte { return []byte(l.Prefix + "g/due") }

// Migrations says which migrations have changed the records of a table.
type Migrations struct {
	Begun []Migration // an entry in Done overrides one here
	Done  []Migration // without positions, hosts and errors
}

// Migration says how far a migration has got.
type Migration struct {
	Name string `json:"name"`
	// Outdated says that the records may need the migration again. The entry stays in its list.
	Outdated bool `json:"outdated,omitempty"`
	// OutdatedBy is the Program.Executable whose write has caused that.
	OutdatedBy string `json:"outdatedBy,omitempty"`

	// After and Last are IDs as they are stored. The migration has passed the records up to After,
	// and ends with Last.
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

func indexOfMigration(list []Migration, name string) int {
	return slices.IndexFunc(list, func(m Migration) bool { return m.Name == name })
}

// IsExpires reports whether a migration is the one that applies an Options.ExpiresVersion.
func IsExpires(name string) bool {
	version, found := strings.CutPrefix(name, ExpiresMigration)
	return found && version != "" && strings.Trim(version, "0123456789") == ""
}

// Stage is how far a migration has got.
type Stage int

// The stages. In a line of migrations, those with a lower one go first.
const (
	StageOutdated Stage = iota // it never runs again
	StageBegun
	StageNew
	StageDone
)

// StageOf returns the stage of a migration. The one for expiries does no harm twice, so it is new
// again when it is outdated.
func (all Migrations) StageOf(name string) Stage {
	m := all.Named(name)
	switch {
	case m.Outdated && IsExpires(name):
		return StageNew
	case m.Outdated:
		return StageOutdated
	case indexOfMigration(all.Done, name) >= 0:
		return StageDone
	case indexOfMigration(all.Begun, name) >= 0:
		return StageBegun
	}
	return StageNew
}

// IsDone reports whether a migration is done, and not outdated.
func (all Migrations) IsDone(name string) bool { return all.StageOf(name) == StageDone }

// HasBegun reports whether a migration has begun, and is neither done nor outdated.
func (all Migrations) HasBegun(name string) bool { return all.StageOf(name) == StageBegun }

// IsOutdated reports whether a release from before a migration has written since that began.
func (all Migrations) IsOutdated(name string) bool { return all.StageOf(name) == StageOutdated }

// Named returns what is stored about a migration. Of one that has not begun, that is only the name.
func (all Migrations) Named(name string) Migration {
	for _, list := range [][]Migration{all.Done, all.Begun} {
		if i := indexOfMigration(list, name); i >= 0 {
			return list[i]
		}
	}
	return Migration{Name: name}
}

// First returns the migration whose turn it is, or "" if all are done. It takes those of a Program,
// in their order. The one for expiries is last even if it has begun, because the others may fill in
// what Options.Expires reads.
func (all Migrations) First(names []string) string {
	first, lowest := "", StageDone
	for _, name := range names {
		if IsExpires(name) && first != "" {
			continue
		}
		if stage := all.StageOf(name); stage < lowest {
			first, lowest = name, stage
		}
	}
	return first
}

// Decode takes in an entry of the table. It ignores other keys than those of migrations.
func (all *Migrations) Decode(l Layout, key, value []byte) error {
	var list *[]Migration
	switch {
	case bytes.Equal(key, l.BegunMigrations()):
		list = &all.Begun
	case bytes.Equal(key, l.DoneMigrations()):
		list = &all.Done
	default:
		return nil
	}
	var decoded []Migration
	if err := json.Unmarshal(value, &decoded); err != nil {
		return ErrMigrationsFormat
	}
	if slices.ContainsFunc(decoded, func(m Migration) bool { return !IsName(m.Name) }) {
		return ErrMigrationsFormat
	}
	*list = decoded
	return nil
}

// EncodeMigrations returns the value for one of the lists of Migrations.
func EncodeMigrations(list []Migration) []byte {
	value, _ := json.Marshal(list) // it has only numbers, texts and times of the cluster
	return value
}

// MigrationKeys returns the keys whose entries DecodeMigrations takes.
func (l Layout) MigrationKeys() [][]byte {
	return [][]byte{l.BegunMigrations(), l.DoneMigrations()}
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

// WriteProgress stores how far a migration has got. Like the methods below, it takes the lists as
// tx reads them, and keeps them up to date.
func (l Layout) WriteProgress(tx *kv.Tx, all *Migrations, m Migration) {
	next := all.without(m.Name)
	next.Begun = append(next.Begun, m)
	l.writeMigrations(tx, all, next)
}

// WriteDone notes a migration as done.
func (l Layout) WriteDone(tx *kv.Tx, all *Migrations, name string, records int64) {
	next := all.without(name)
	next.Done = append(next.Done, Migration{Name: name, Records: records, At: tx.Now().UTC()})
	l.writeMigrations(tx, all, next)
}

// WriteOutdated notes that an executable has outdated a migration which has begun, or is done.
func (l Layout) WriteOutdated(tx *kv.Tx, all *Migrations, name, executable string) {
	m := Migration{Name: name, Outdated: true, OutdatedBy: executable, At: tx.Now().UTC()}
	had := all.Named(name)
	m.After, m.Last, m.Records = had.After, had.Last, had.Records
	next := all.without(name)
	if all.IsDone(name) {
		next.Done = append(next.Done, m)
	} else {
		next.Begun = append(next.Begun, m)
	}
	l.writeMigrations(tx, all, next)
}

// Forget removes what is stored about a migration, so that it runs again.
func (l Layout) Forget(tx *kv.Tx, all *Migrations, name string) {
	l.writeMigrations(tx, all, all.without(name))
}

// without returns the lists without a migration. From Begun it also leaves out those that kvctl has
// noted as done while they were under way.
func (all Migrations) without(name string) Migrations {
	isNamed := func(m Migration) bool { return m.Name == name }
	isOver := func(m Migration) bool {
		return isNamed(m) || indexOfMigration(all.Done, m.Name) >= 0
	}
	return Migrations{
		Begun: slices.DeleteFunc(slices.Clone(all.Begun), isOver),
		Done:  slices.DeleteFunc(slices.Clone(all.Done), isNamed),
	}
}

// writeMigrations writes only a list that has changed. The keys are reserved, because a full store
// must still show an error, and run a migration that frees space.
func (l Layout) writeMigrations(tx *kv.Tx, all *Migrations, next Migrations) {
	write := func(key []byte, old, list []Migration) {
		value := EncodeMigrations(list)
		switch {
		case len(list) > 0 && !bytes.Equal(value, EncodeMigrations(old)):
			tx.Set(key, value, kv.Reserved())
		case len(list) == 0 && len(old) > 0:
			tx.Delete(key)
		}
	}
	write(l.BegunMigrations(), all.Begun, next.Begun)
	write(l.DoneMigrations(), all.Done, next.Done)
	*all = next
}
