package table

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// This file has what a write does about the migrations that its program does not name. Behind a
// fence it is refused. Otherwise it gives the record a dirty marker in the same transaction, so
// that the migration can catch up. Below feature level 12 there are no markers, and it flags the
// whole migration as outdated.

// Names reports whether the program declares, requires or allows a migration.
func (t *Table) Names(migration string) bool {
	return slices.Contains(t.Options.Requires, migration) ||
		slices.Contains(t.Options.Allows, migration) ||
		slices.ContainsFunc(t.Migrations, func(m *Migration) bool { return m.Name == migration })
}

// Unnamed returns the migrations that writers must heed, and that this program does not name.
func (t *Table) Unnamed(all format.Tracked) (unnamed format.Tracked) {
	for _, m := range all {
		if !m.Forgotten && !t.Names(m.Name) {
			unnamed = append(unnamed, m)
		}
	}
	return unnamed
}

// CheckFences refuses a program that does not name a migration which a release has required.
func (t *Table) CheckFences(all format.Tracked) error {
	for _, m := range all {
		if m.Fenced && !t.Names(m.Name) {
			return fmt.Errorf("%w: a release has required the migration %q of table %q, and this "+
				"program does not name it; deploy a release that names it; or, only if this "+
				"program works with the migrated records, add the name to Options.Requires or "+
				"Options.Allows", ErrSchema, m.Name, t.Name)
		}
	}
	return nil
}

// parsedTracked is a list of tracked migrations with its stored bytes, and what follows from it.
type parsedTracked struct {
	raw     []byte
	hash    string
	unnamed format.Tracked
}

// readUnnamed is Unnamed for the list that a transaction sees. It reads nothing if the schema shows
// that the program names all migrations.
func (t *Table) readUnnamed(tx *kv.Tx, s format.Schema) (format.Tracked, error) {
	if s.Tracked == "" && !t.HasUnnamed.Load() {
		return nil, nil
	}
	last := t.lastTracked.Load()
	if last != nil && last.hash == s.Tracked && last.unnamed == nil {
		return nil, nil
	}
	it, err := LookUp(tx, t.Keys.TrackedMigrations())
	if err != nil || !it.Exists() {
		return nil, err
	}
	if last != nil && bytes.Equal(last.raw, it.Value) {
		return last.unnamed, nil
	}
	all, err := format.DecodeTracked(it.Value)
	if err != nil {
		return nil, UnlessGarbled(err)
	}
	last = &parsedTracked{raw: it.Value, hash: all.Hash(), unnamed: t.Unnamed(all)}
	t.lastTracked.Store(last)
	return last.unnamed, nil
}

// changesValue reports whether a write changes more than a record's index keys or its expiry.
func changesValue(old, next *format.Record) bool {
	return old == nil || old.Version != next.Version || !bytes.Equal(old.Data, next.Data)
}

// nextMarkers returns the markers of a record that replaces old, which may be nil. It fails behind
// a fence. An insert makes the record due. A change makes it changed, unless it is due already.
func (t *Table) nextMarkers(
	tx *kv.Tx, s format.Schema, old, next *format.Record,
) (markers format.Markers, _ error) {
	if old != nil {
		markers = old.Markers
	}
	unnamed, err := t.readUnnamed(tx, s)
	if err != nil || unnamed == nil {
		return markers, err
	}
	if err := t.CheckFences(unnamed); err != nil {
		return nil, err
	}
	if !changesValue(old, next) || !hook.Has(tx, feature.DirtyMarkers) {
		return markers, nil
	}
	for _, m := range unnamed {
		if _, isMarked := markers.Find(m.Name); !isMarked {
			markers = markers.With(format.Marker{Migration: m.Name, Due: old == nil})
		}
	}
	return markers, nil
}

// FlagMigrations notes that the migrations which the program does not name have work left. It must
// follow each write of a Successor. Its error is one of the store, which fails the transaction.
func (t *Table) FlagMigrations(tx *kv.Tx, s format.Schema, old, next *format.Record) error {
	if !changesValue(old, next) {
		return nil
	}
	unnamed, err := t.readUnnamed(tx, s)
	if err != nil {
		return err
	}
	for _, m := range unnamed {
		_, hasMarker := next.Markers.Find(m.Name)
		if hasMarker && m.Marked {
			continue
		}
		_, err := t.Keys.EditMigrations(tx, func(all *format.Migrations) error {
			if hasMarker {
				all.Track(m.Name).Marked = true
				return nil
			}
			return t.outdate(tx, all, m.Name)
		})
		if UnlessGarbled(err) != nil {
			return err
		}
	}
	return nil
}

// outdate stands in for a marker below feature level 12. It spares a migration that a host of v0.9
// has required since this program started, because that counts as forgotten.
func (t *Table) outdate(tx *kv.Tx, all *format.Migrations, name string) error {
	if all.IsOutdated(name) {
		return nil
	}
	it, err := LookUp(tx, t.Keys.Accepted())
	if err != nil {
		return err
	}
	accepted, _ := format.DecodeAccepted(it.Value) // each start reports a garbled one
	if _, isRequired := accepted.Required[name]; !isRequired {
		all.SetOutdated(name, true)
	}
	return nil
}
