package load

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/table/format"
)

// This file keeps records together with the migrations that have changed them. Records from before
// a migration would stay as they are for good in a table where it is done. Records from after it
// would be changed twice in a table where it is not.
//
// So kvctl compares the lists of a source with those of the cluster before it writes a table's
// records, and again afterwards. Two positions of one migration count as different. Nobody knows
// which other tables a function has written, so a rewind of those only says that migrations differ.
// Dirty markers and ranks travel with their records, and so are not compared.

const otherMigrationsFlag = "other-migrations"

// allMigrations selects the lists of migrations of all tables.
func allMigrations() admin.Query {
	return admin.Query{Prefixes: []admin.KeyPrefix{data.TableNamed("*").AllMigrations()}}
}

func isOfMigrations(key []byte) bool {
	table, _ := format.Locate(key)
	return table.Prefix != "" && bytes.HasPrefix(key, table.AllMigrations())
}

// migrationLists has the migrations of tables, by their names.
type migrationLists map[string]format.Migrations

func (lists migrationLists) add(entries ...admin.Entry) error {
	for _, e := range entries {
		table, _ := format.Locate(e.Key)
		list := lists[table.Name()]
		if err := list.Decode(table, e.Key, e.Value); err != nil {
			return fmt.Errorf("table %s: %w", table.Name(), err)
		}
		lists[table.Name()] = list
	}
	return nil
}

// readMigrations returns the cluster's lists of one table, or of all for "*".
func readMigrations(
	ctx context.Context, c *console.Console, d *client.Data, table string,
) (migrationLists, error) {
	q := admin.Query{Prefixes: []admin.KeyPrefix{data.TableNamed(table).AllMigrations()}}
	entries, err := d.ReadAll(ctx, c, q)
	if err != nil {
		return nil, err
	}
	lists := migrationLists{}
	if err := lists.add(entries...); err != nil {
		return nil, fmt.Errorf("%w; export the table's keys g/ from the latest backup, and give "+
			"them to `kvctl import -raw -overwrite`", err)
	}
	return lists, nil
}

// stateOfMigration says how far a migration has changed the records.
func stateOfMigration(all format.Migrations, name string) string {
	switch {
	case all.IsOutdated(name):
		return "has missed a rollback's writes"
	case all.HasPassed(name): // the records have their own markers
		return "is done"
	case all.HasBegun(name):
		return "is under way"
	}
	return "has not run"
}

// fitsAllRecords reports whether a migration is about to mark all records, whatever they have had.
// The rest of its pass gets records without a question, so those must not have had it.
func fitsAllRecords(source, live format.Migrations, name string) bool {
	return live.IsOutdated(name) && !live.NeedsAccept(name) && live.Progress(name).Cursor == nil &&
		(live.HasPassed(name) || !source.HasBegun(name))
}

// migrationDifferences names the migrations that have got further in one place than in the other.
func migrationDifferences(source, live format.Migrations, sourceName string) (all []string) {
	names := map[string]bool{}
	for _, name := range slices.Concat(source.Names(), live.Names()) {
		names[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		there, here := stateOfMigration(source, name), stateOfMigration(live, name)
		switch {
		case fitsAllRecords(source, live, name):
		case there != here:
			all = append(all, fmt.Sprintf("%s %s in the cluster, and %s in the %s", name, here,
				there, sourceName))
		case !source.Named(name).HasRangeOf(live.Named(name)):
			all = append(all, fmt.Sprintf("%s is under way, and at another record in the %s", name,
				sourceName))
		}
	}
	return all
}

// migrationGuard compares the migrations of a source of records with those of the cluster.
type migrationGuard struct {
	off    bool // the operator has confirmed that they may differ
	mends  bool // the lists of the source replace those of the cluster that cannot be read
	source migrationLists
	// verdicts has, for each table that was compared, how its migrations differ, or "".
	verdicts map[string]string
	toBring  []string       // the tables that are to take over the migrations of the source
	expected migrationLists // in the cluster, as long as the records are being written

	toAdopt []string        // the tables with records that get those of the source which they lack
	filled  map[string]bool // the tables that get records
}

func (g *migrationGuard) define(f *flag.FlagSet) {
	g.source = migrationLists{}
	g.expected = migrationLists{}
	g.verdicts = map[string]string{}
	g.filled = map[string]bool{}
	f.BoolVar(&g.off, otherMigrationsFlag, false, "also write records whose migrations differ")
}

// noteSource takes in an entry for which isOfMigrations holds.
func (g *migrationGuard) noteSource(e admin.Entry) error {
	table, _ := format.Locate(e.Key)
	if bytes.Equal(e.Key, table.MigrationsDue()) {
		return nil
	}
	delete(g.verdicts, table.Name()) // exports that were joined may have lost their first lines
	return g.source.add(e)
}

// compare returns how the migrations of a table differ, or "". A table without records can take
// over those that it lacks. But it cannot give up any: a running service relies on those that are
// done, and would not run them again.
func (g *migrationGuard) compare(
	ctx context.Context, c *console.Console, d *client.Data, table, sourceName string,
) (string, error) {
	if verdict, known := g.verdicts[table]; known {
		return verdict, nil
	}
	lists, err := readMigrations(ctx, c, d, table)
	_, inSource := g.source[table]
	if inSource && g.mends && errors.Is(err, format.ErrMigrationsFormat) {
		g.verdicts[table] = ""
		g.toBring = append(g.toBring, table)
		return "", nil
	}
	if err != nil {
		return "", err
	}
	source := g.source[table]
	live := lists[table]
	verdict := strings.Join(migrationDifferences(source, live, sourceName), "; ")
	isAhead := slices.ContainsFunc(live.Names(), func(name string) bool {
		return isWhole(live, name) && !isWhole(source, name)
	})
	if verdict != "" && !isAhead {
		first, err := d.ReadAll(ctx, c,
			admin.Query{Prefixes: []admin.KeyPrefix{data.RecordsOf(table, "")}, Limit: 1,
				KeysOnly: true})
		if err != nil {
			return "", err
		}
		if len(first) == 0 {
			verdict = ""
			g.toBring = append(g.toBring, table)
		}
	}
	if verdict == "" {
		g.expected[table] = source
	} else if g.off {
		delete(g.expected, table)
		g.toAdopt = append(g.toAdopt, table)
	}
	g.verdicts[table] = verdict
	return verdict, nil
}

// isWhole reports whether each record has had a migration, or has a marker for it.
func isWhole(all format.Migrations, name string) bool {
	return all.HasPassed(name) && !all.IsOutdated(name)
}

// storeSourceLists gives the tables that compare has chosen the migrations of the source. It must
// precede the records. After a break, the tables are then still empty, or agree with the source.
func (g *migrationGuard) storeSourceLists(
	ctx context.Context, c *console.Console, d *client.Data,
) error {
	for _, name := range g.toBring {
		table := data.TableNamed(name)
		source := g.source[name].Portable()
		w := admin.Write{Action: admin.Import, Overwrite: true}
		w.Add(admin.Entry{Key: table.BegunMigrations(),
			Value: format.EncodeMigrations(source.Begun)})
		w.Add(admin.Entry{Key: table.DoneMigrations(),
			Value: format.EncodeMigrations(source.Done)})
		o, err := d.WriteWithRetry(ctx, c, w)
		if err != nil {
			return err
		}
		if len(o.LeftOut) > 0 {
			return fmt.Errorf("the migrations of table %s cannot be stored: %s", name,
				o.LeftOut[0].Why)
		}
	}
	for _, name := range g.toAdopt {
		if err := adoptMigrations(ctx, c, d, name, g.source[name].Portable()); err != nil {
			return fmt.Errorf("the migrations of table %s cannot be stored: %w", name, err)
		}
	}
	for _, name := range slices.Concat(g.toBring, g.toAdopt) {
		if err := adoptTracked(ctx, c, d, name, g.source[name].Portable().Tracked); err != nil {
			return fmt.Errorf("the migrations of table %s cannot be stored: %w", name, err)
		}
	}
	g.toBring = nil
	g.toAdopt = nil
	return nil
}

// adoptTracked gives a table the fences of a source, and has writers mark for its other migrations.
func adoptTracked(
	ctx context.Context, c *console.Console, d *client.Data, table string, source format.Tracked,
) error {
	if len(source) == 0 {
		return nil
	}
	command := admin.MigrationCommand{Verb: admin.AdoptMigrations, Table: table,
		Tracked: format.EncodeMigrations(source)}
	_, err := d.WriteWithRetry(ctx, c, admin.Write{Action: admin.Migrate, Migration: &command})
	return err
}

// adoptMigrations adds to the lists of a table what has run only in the source. Otherwise that
// would change the records of the source again. The service may write the lists meanwhile.
func adoptMigrations(
	ctx context.Context, c *console.Console, d *client.Data, name string,
	source format.Migrations,
) error {
	table := data.TableNamed(name)
	here, entries, err := readMigrationsToChange(ctx, c, d, table)
	if err != nil {
		return err
	}
	extend := func(key []byte, list, further []format.Migration) error {
		if len(further) == 0 {
			return nil
		}
		if err := replaceList(ctx, c, d, key, entries, slices.Concat(list, further)); err != nil {
			return err
		}
		for _, m := range further {
			console.PrintParagraphs(c.Out, []string{fmt.Sprintf("The migration %s of table %s %s "+
				"here too from now on, so that it changes no record twice. If other records of "+
				"the table still need it, give it a new name.", m.Name, name,
				stateOfMigration(source, m.Name))})
		}
		return nil
	}
	done := slices.DeleteFunc(slices.Clone(source.Done), func(m format.Migration) bool {
		return here.HasPassed(m.Name) || here.IsOutdated(m.Name)
	})
	begun := slices.DeleteFunc(slices.Clone(source.Begun), func(m format.Migration) bool {
		return here.HasBegun(m.Name) || source.HasPassed(m.Name)
	})
	if err := extend(table.DoneMigrations(), here.Done, done); err != nil {
		return err
	}
	return extend(table.BegunMigrations(), here.Begun, begun)
}

// readMigrationsToChange returns the migrations of a table, and their entries for replaceList.
func readMigrationsToChange(
	ctx context.Context, c *console.Console, d *client.Data, table format.Layout,
) (format.Migrations, []admin.Entry, error) {
	entries, err := d.ReadAll(ctx, c,
		admin.Query{Prefixes: []admin.KeyPrefix{table.AllMigrations()}})
	if err != nil {
		return format.Migrations{}, nil, err
	}
	lists := migrationLists{}
	err = lists.add(entries...)
	return lists[table.Name()], entries, err
}

// replaceList writes a list of migrations, and fails if its key has changed since it was read.
func replaceList(
	ctx context.Context, c *console.Console, d *client.Data, key []byte, read []admin.Entry,
	list []format.Migration,
) error {
	w := admin.Write{Action: admin.Set, IfVersion: new(kv.Version)}
	for _, e := range read {
		if !bytes.Equal(e.Key, key) {
			continue
		}
		if err := w.IfVersion.UnmarshalText([]byte(e.Version)); err != nil {
			return err
		}
	}
	w.Add(admin.Entry{Key: key, Value: format.EncodeMigrations(list)})
	_, err := d.WriteWithRetry(ctx, c, w)
	return err
}

// migrationsDueTTL is how long the running programs have to notice Layout.MigrationsDue.
const migrationsDueTTL = 10 * time.Minute

// releaseMigrations has the running programs take up the migrations that the records still need.
// It must follow the last record. A table that was deleted under them has no roster for a while.
func (l *loader) releaseMigrations(ctx context.Context, c *console.Console, d *client.Data) error {
	for _, name := range slices.Sorted(maps.Keys(l.migrations.filled)) {
		table := data.TableNamed(name)
		if t := l.tables[table.Prefix]; (t != nil && t.copied) || l.reviewer.table(table).silent {
			continue // no program runs, and the next start takes them up
		}
		roster, err := d.ReadAll(ctx, c, admin.Query{Key: table.Roster()})
		if err != nil {
			return err
		}
		hasMigrations := func(p format.Program) bool { return len(p.Migrations) > 0 }
		if len(roster) > 0 &&
			!slices.ContainsFunc(format.DecodeRoster(roster[0].Value).Programs,
				hasMigrations) {
			continue
		}
		w := admin.Write{Action: admin.Set, TTL: migrationsDueTTL.Milliseconds()}
		w.Add(admin.Entry{Key: table.MigrationsDue()})
		if _, err := d.WriteWithRetry(ctx, c, w); err != nil {
			return err
		}
	}
	return nil
}

// recheck tells of each table in which a migration has run while its records were written.
func (g *migrationGuard) recheck(
	ctx context.Context, c *console.Console, d *client.Data, lacks func(string),
) error {
	for _, table := range slices.Sorted(maps.Keys(g.expected)) {
		now, err := readMigrations(ctx, c, d, table)
		if err != nil {
			return err
		}
		if all := migrationDifferences(g.expected[table], now[table], "source"); all != nil {
			lacks(fmt.Sprintf("the migrations of table %s, which have run while its records were "+
				"written, and may have missed some: %s", table, strings.Join(all, "; ")))
		}
	}
	return nil
}
