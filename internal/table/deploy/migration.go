package deploy

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// ReadMigrations returns what a table has stored about its migrations, and its roster.
func ReadMigrations(r kv.Reader, t *table.Table) (format.Migrations, roster, error) {
	all, running, err := t.Keys.ReadMigrationsAndRoster(r)
	return all, running, t.ExplainMigrations(err)
}

// editMigrations is Layout.EditMigrations, and keeps the schema's hash of the tracked ones right.
func editMigrations(
	tx *kv.Tx, t *table.Table, edit func(*format.Migrations) error,
) (format.Migrations, error) {
	var before string
	all, err := t.Keys.EditMigrations(tx, func(all *format.Migrations) error {
		before = all.Tracked.Hash()
		return edit(all)
	})
	if err != nil || all.Tracked.Hash() == before {
		return all, t.ExplainMigrations(err)
	}
	return all, t.Keys.NoteTracked(tx, all.Tracked)
}

// lastID returns the highest ID of the table as it is stored, or nil if there is no record.
func lastID(r kv.Reader, t *table.Table) ([]byte, error) {
	base := t.Keys.Records()
	for it, err := range r.Scan([]byte(base), kv.KeysOnly(), kv.Reverse(), kv.Limit(1)) {
		if err != nil {
			return nil, err
		}
		return it.Key[len(base):], nil
	}
	return nil, nil
}

// hasMarkers reports whether the cluster's feature level allows dirty markers and fences.
func hasMarkers(n *kv.Node) bool { return hook.Has(n, feature.DirtyMarkers) }

// showMigrations lets the metrics of a node show the migrations of its tables. They leave out a
// table that cannot be read, because other metrics tell why.
func (u *Upkeep) showMigrations(n *kv.Node) {
	format.ShowMigrations(n, func(ctx context.Context) (all []format.MigrationFigures) {
		site := format.SiteOf(n)
		for _, k := range u.copyTables() {
			if k.running == nil {
				continue
			}
			states, _ := site.States(ctx, k.running.Keys)
			for _, m := range states {
				all = append(all, m.Figures())
			}
		}
		return all
	})
}
