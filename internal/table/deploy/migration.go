package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// ReadMigrations returns what a table has stored about its migrations, and its roster.
func ReadMigrations(r kv.Reader, t *table.Table) (format.Migrations, roster, error) {
	all, running, err := t.Keys.ReadMigrationsAndRoster(r)
	return all, running, t.ExplainMigrations(err)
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

// checkRequires refuses a program whose Options.Requires names a migration that is not done. In an
// empty table it notes those as done. That cannot wait until the start is accepted, because a later
// part may add records, which would refuse the hosts that start beside this one.
func checkRequires(ctx context.Context, n *kv.Node, t *table.Table) error {
	if len(t.Options.Requires) == 0 {
		return nil
	}
	return steps.Transact(ctx, n, func(tx *kv.Tx) error {
		all, _, err := ReadMigrations(tx, t)
		if err != nil {
			return err
		}
		missing := slices.DeleteFunc(union(nil, t.Options.Requires...), all.IsDone)
		if len(missing) == 0 {
			return nil
		}
		last, err := lastID(tx, t)
		if err != nil {
			return err
		}
		if last != nil {
			return missingMigrationError(t, all, missing[0])
		}
		for _, name := range missing {
			t.Keys.WriteDone(tx, &all, name, 0)
		}
		return nil
	})
}

// missingMigrationError refuses a program that requires a migration which is not done.
func missingMigrationError(t *table.Table, all format.Migrations, name string) error {
	if all.IsOutdated(name) {
		return fmt.Errorf("%w: it requires the migration %q of table %q, which is outdated, "+
			"because a release from before it has written since it began; deploy a release that "+
			"declares it under a new name, and then require that name",
			table.ErrSchema, name, t.Name)
	}
	return fmt.Errorf("%w: it requires the migration %q of table %q, which is not done; deploy a "+
		"release that declares the migration, and wait until `kvctl status` says that it is done",
		table.ErrSchema, name, t.Name)
}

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
