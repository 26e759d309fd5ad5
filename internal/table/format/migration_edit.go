package format

import (
	"bytes"
	"slices"
	"time"

	"github.com/hessonite/kv"
)

// This file changes what a table stores about its migrations.

// byMarkers is the Migration.OutdatedBy of a migration that is Marked. v0.9 knows no markers, but
// can open a standalone node or import an export. The flag keeps it from relying on the migration.
// It also lets Migration.Done of package table read a single key while nothing is marked.
const byMarkers = "markers"

// EditMigrations lets edit change the migrations as the transaction reads them, and returns the
// result. It writes only a list that has changed. A caller that tracks or forgets a migration must
// call NoteTracked too.
func (l Layout) EditMigrations(tx *kv.Tx, edit func(*Migrations) error) (Migrations, error) {
	old, err := l.ReadMigrations(tx)
	if err != nil {
		return Migrations{}, err
	}
	next := old.clone()
	if err := edit(&next); err != nil {
		return Migrations{}, err
	}
	next.flagMarked(old.Tracked)
	writeList(tx, l.BegunMigrations(), old.Begun, next.Begun)
	writeList(tx, l.DoneMigrations(), old.Done, next.Done)
	writeList(tx, l.TrackedMigrations(), old.Tracked, next.Tracked)
	return next, nil
}

// writeList uses the store's reserve, because a full store must still show an error, and run a
// migration that frees space.
func writeList[Entry Migration | Tracking](tx *kv.Tx, key []byte, old, next []Entry) {
	value := EncodeMigrations(next)
	switch {
	case len(next) > 0 && !bytes.Equal(value, EncodeMigrations(old)):
		tx.Set(key, value, kv.Reserved())
	case len(next) == 0 && len(old) > 0:
		tx.Delete(key)
	}
}

func (all Migrations) clone() Migrations {
	return Migrations{slices.Clone(all.Begun), slices.Clone(all.Done), slices.Clone(all.Tracked)}
}

// passes yields the entries that are about the pass of a migration, for a change.
func (all *Migrations) passes(yield func(*Migration) bool) {
	for _, list := range [][]Migration{all.Done, all.Begun} {
		for i := range list {
			if !list[i].CatchUp && !yield(&list[i]) {
				return
			}
		}
	}
}

// flagMarked gives byMarkers to the migrations that are Marked, and takes it from those that were.
func (all *Migrations) flagMarked(before Tracked) {
	for m := range all.passes {
		if m.OutdatedBy == byMarkers {
			// Without Marked, the list has come through v0.9, which has dropped the markers.
			m.Outdated = !before.Of(m.Name).Marked
			m.OutdatedBy = ""
		}
		if all.Tracked.Of(m.Name).Marked && !m.Outdated {
			m.Outdated = true
			m.OutdatedBy = byMarkers
		}
	}
}

// IsOutdated reports whether records may need a migration again without having markers. That is so
// after a write of v0.9 that did not name it, or after such a write below feature level 12.
func (all Migrations) IsOutdated(name string) bool {
	m := all.Named(name)
	return m.Outdated && !(m.OutdatedBy == byMarkers && all.Tracked.Of(name).Marked)
}

// SetOutdated changes what IsOutdated reports of a migration that has begun. If it is outdated once
// more, the marking of its records starts again.
func (all *Migrations) SetOutdated(name string, outdated bool) {
	if !outdated && !all.IsOutdated(name) {
		return
	}
	all.EndCatchUp(name)
	for m := range all.passes {
		if m.Name == name {
			m.Outdated = outdated
			m.OutdatedBy = ""
			m.Cursor = nil
		}
	}
}

// SetProgress stores how far the pass or the catch-up of a migration has got. It leaves the flag
// Outdated as it is.
func (all *Migrations) SetProgress(m Migration) {
	if !m.CatchUp {
		stored := all.Named(m.Name)
		m.Outdated = stored.Outdated
		m.OutdatedBy = stored.OutdatedBy
	}
	all.removeProgress(m.Name)
	all.Begun = append(all.Begun, m)
}

// SetPassed notes that the pass of a migration has ended, and that it is not outdated.
func (all *Migrations) SetPassed(name string, records int64, at time.Time) {
	all.Done = slices.DeleteFunc(all.Done, func(m Migration) bool { return m.Name == name })
	all.Done = append(all.Done, Migration{Name: name, Records: records, At: at.UTC()})
	all.removeProgress(name)
}

// EndCatchUp removes the progress of a catch-up. Any further one starts at the first marker.
func (all *Migrations) EndCatchUp(name string) {
	if all.HasPassed(name) {
		all.removeProgress(name)
	}
}

// removeProgress removes a migration from Begun. It also removes the passes that kvctl has noted as
// done while they were under way.
func (all *Migrations) removeProgress(name string) {
	all.Begun = slices.DeleteFunc(all.Begun, func(m Migration) bool {
		return m.Name == name || (!m.CatchUp && all.HasPassed(m.Name))
	})
}

// Portable returns the migrations of users, with only what holds in another cluster. The lists
// lack byMarkers, because they would count as outdated until Tracked has followed them.
func (all Migrations) Portable() Migrations {
	next := all.clone()
	next.Tracked = nil
	next.flagMarked(all.Tracked)
	next.Tracked = slices.Clone(all.Tracked)
	for _, name := range next.Names() {
		if next.IsOutdated(name) && next.HasPassed(name) && next.Tracked.Of(name).Name == "" {
			next.Track(name).Asks = true
		}
	}
	isLocal := func(m Migration) bool { return m.CatchUp || IsExpires(m.Name) }
	next.Done = slices.DeleteFunc(next.Done, isLocal)
	next.Begun = slices.DeleteFunc(next.Begun, isLocal)
	for i := range next.Begun {
		m := &next.Begun[i]
		m.Host = ""
		m.At = time.Time{}
		m.Error = ""
		m.Record = nil
		m.Cursor = nil
	}
	return next
}
