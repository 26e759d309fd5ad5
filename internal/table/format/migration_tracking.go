package format

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/hessonite/kv"
)

// This file has the list of the migrations that writers must heed: with a marker, or by not writing
// at all behind a fence.
//
// Schema.Tracked is a hash of their names. A writer that has once found that it names them all
// reads nothing else while the hash stays the same. Any other writer reads the list in each of its
// transactions, and so conflicts with a new fence, and with the end of a catch-up.

// Tracking says what a migration asks of the writers that do not name it.
type Tracking struct {
	Name string `json:"name"`
	// Marked says that records may have markers. The transaction of the first marker sets it, and
	// the one that finds no marker left clears it.
	Marked bool `json:"marked,omitempty"`
	// Fenced says that a start has required the migration, so that such writers are refused.
	Fenced bool `json:"fenced,omitempty"`
	// Forgotten says that it asks nothing any more. An operator has said so, or the migration was
	// required before there were fences.
	Forgotten bool `json:"forgotten,omitempty"`
	// Asks says that its next catch-up repeats nothing unasked. It has come outdated with an export
	// of v0.9, which does not say whether a release has required it.
	Asks bool `json:"asks,omitempty"`
	// Overtaken says that what its function reads may have been cleared, so that no catch-up repeats
	// it unasked. A migration that is declared after it has begun, or it has had a fence.
	Overtaken bool `json:"overtaken,omitempty"`
}

// isFinal reports whether the migration's function must never get a record again.
func (t Tracking) isFinal() bool { return t.Fenced || t.Forgotten }

// Tracked has an entry for each migration that has begun since v0.10, or that a start has declared
// or required since then. Writers ignore any other.
type Tracked []Tracking

// DecodeTracked decodes the value of Layout.TrackedMigrations.
func DecodeTracked(value []byte) (all Tracked, _ error) {
	if err := json.Unmarshal(value, &all); err != nil {
		return nil, ErrMigrationsFormat
	}
	if slices.ContainsFunc(all, func(t Tracking) bool { return !IsName(t.Name) }) {
		return nil, ErrMigrationsFormat
	}
	return all, nil
}

// Of returns the entry of a migration, or the zero value.
func (all Tracked) Of(name string) Tracking {
	for _, t := range all {
		if t.Name == name {
			return t
		}
	}
	return Tracking{}
}

// Heeds reports whether writers must name a migration, or else mark or be refused.
func (all Tracked) Heeds(name string) bool {
	t := all.Of(name)
	return t.Name != "" && !t.Forgotten
}

// Hash returns the Schema.Tracked that goes with the list.
func (all Tracked) Hash() string {
	var names []string
	for _, t := range all {
		if !t.Forgotten {
			names = append(names, t.Name)
		}
	}
	if names == nil {
		return ""
	}
	return HashOf(strings.Join(names, " "))
}

// Track returns the entry of a migration for a change. It adds one if there is none.
func (all *Migrations) Track(name string) *Tracking {
	i := slices.IndexFunc(all.Tracked, func(t Tracking) bool { return t.Name == name })
	if i < 0 {
		i = len(all.Tracked)
		all.Tracked = append(all.Tracked, Tracking{Name: name})
	}
	return &all.Tracked[i]
}

// NoteOvertaken sets Tracking.Overtaken for each of a program's migrations that it declares before
// one which has begun. A release that does not declare the later one could not tell that.
func (all *Migrations) NoteOvertaken(declared []string) {
	for i, name := range declared {
		if all.Tracked.Heeds(name) && slices.ContainsFunc(declared[i+1:], all.HasBegun) {
			all.Track(name).Overtaken = true
		}
	}
}

// Unfence lifts the fence of a migration. The release that has required it may have moved data.
func (all *Migrations) Unfence(name string) {
	tracking := all.Track(name)
	tracking.Overtaken = tracking.Overtaken || tracking.Fenced
	tracking.Fenced = false
}

// SetCaughtUp notes that no marker of a migration is left.
func (all *Migrations) SetCaughtUp(name string) {
	isOutdated := all.IsOutdated(name)
	tracking := all.Track(name)
	tracking.Marked = false
	tracking.Asks = tracking.Asks && isOutdated
	all.EndCatchUp(name)
}

// Forget ends the markers and the fence of a migration for good.
func (all *Migrations) Forget(name string) {
	*all.Track(name) = Tracking{Name: name, Forgotten: true}
	all.EndCatchUp(name)
}

// NeedsAccept reports whether a migration is outdated although a release has required it. A later
// migration may have cleared what its function reads, so the function must not run again.
func (all Migrations) NeedsAccept(name string) bool {
	return all.IsOutdated(name) && all.Tracked.Of(name).isFinal()
}

// FirstToAccept returns a migration for which NeedsAccept holds, or "". It holds up the others.
func (all Migrations) FirstToAccept() string {
	for _, t := range all.Tracked {
		if all.NeedsAccept(t.Name) {
			return t.Name
		}
	}
	return ""
}

// NoteTracked makes the schema fit the tracked migrations. If the table has no schema yet, the
// layout must say whether it is partitioned.
func (l Layout) NoteTracked(tx *kv.Tx, all Tracked) error {
	return l.EditSchema(tx, func(s *Schema) { s.Tracked = all.Hash() })
}

// FirstMarked returns the stored ID of the first record with a marker for a migration, or "".
func (l Layout) FirstMarked(r kv.Reader, migration string) (string, error) {
	base := l.Markers(migration)
	for it, err := range r.Scan([]byte(base), kv.KeysOnly(), kv.Limit(1)) {
		if err != nil {
			return "", err
		}
		return string(it.Key[len(base):]), nil
	}
	return "", nil
}
