package rawtable

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// This file lets a record's dirty markers travel with it, in an import or a rewind.

// errFenced refuses a record that a migration would have to get, and never will.
var errFenced = errors.New("the record is not migrated, and a release has required the migration")

// admitMarkers returns those markers of a record that count in this table. It writes nothing.
func (p *Place) admitMarkers(markers format.Markers) (format.Markers, error) {
	if markers == nil {
		return nil, nil
	}
	all, err := p.table.ReadMigrations(p.tx)
	if err != nil {
		return nil, err
	}
	kept := markers
	for _, m := range markers {
		tracking := all.Tracked.Of(m.Migration)
		if tracking.Fenced {
			return nil, fmt.Errorf("%w %s; take the record from a time when that was done, or "+
				"deploy the release that declares it, run `kvctl migration unfence %s %[2]s`, "+
				"and try again",
				errFenced, m.Migration, p.table.Name())
		}
		if tracking.Forgotten || !all.HasBegun(m.Migration) {
			// Nothing will meet the record, or a pass will.
			kept = kept.Without(m.Migration)
		}
	}
	return kept, nil
}

// storesMarkers reports whether the feature level allows them.
func storesMarkers(tx *kv.Tx) bool { return hook.Has(tx, feature.DirtyMarkers) }

// flagMigration notes that a migration has work left. Without markers, that may be any record.
func flagMigration(tx *kv.Tx, all *format.Migrations, name string) {
	tracking := all.Track(name)
	if storesMarkers(tx) {
		tracking.Marked = true
	} else {
		all.SetOutdated(name, true)
	}
}

// flagMigrations calls flagMigration for each marker of a record that was written.
func (p *Place) flagMigrations(markers format.Markers) error {
	if markers == nil {
		return nil
	}
	all, err := p.table.EditMigrations(p.tx, func(all *format.Migrations) error {
		for _, m := range markers {
			flagMigration(p.tx, all, m.Migration)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return p.table.NoteTracked(p.tx, all.Tracked)
}
