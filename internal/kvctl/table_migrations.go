package kvctl

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file keeps records together with the migrations that have changed them. Records from before
// a migration would stay as they are for good in a table where it is done. Records from after it
// would be changed twice in a table where it is not.

const otherMigrationsFlag = "other-migrations"

// allMigrations selects the lists of migrations of all tables.
func allMigrations() admin.Query {
	return admin.Query{Prefixes: []admin.KeyPrefix{tableNamed("*").AllMigrations()}}
}

func isOfMigrations(key []byte) bool {
	table, _ := tableformat.Locate(key)
	return table.Prefix != "" && bytes.HasPrefix(key, table.AllMigrations())
}

// withMigrations adds the migrations of each table whose records a prefix may select.
func withMigrations(prefixes []admin.KeyPrefix) []admin.KeyPrefix {
	all := slices.Clone(prefixes)
	for _, p := range prefixes {
		table, _ := tableformat.Locate(p) // its name may be a star
		records := table.Records()
		if table.Prefix != "" &&
			(strings.HasPrefix(string(p), records) || strings.HasPrefix(records, string(p))) {
			all = append(all, table.AllMigrations())
		}
	}
	return all
}

// migrationLists has the migrations of tables, by their names.
type migrationLists map[string]tableformat.Migrations

func (lists migrationLists) add(entries ...admin.Entry) error {
	for _, e := range entries {
		table, _ := tableformat.Locate(e.Key)
		list := lists[table.Name()]
		if err := list.Decode(table, e.Key, e.Value); err != nil {
			return fmt.Errorf("table %s: %w", table.Name(), err)
		}
		lists[table.Name()] = list
	}
	return nil
}

func (d *dataClient) readMigrations(
	ctx context.Context, c *console, table string,
) (migrationLists, error) {
	q := admin.Query{Prefixes: []admin.KeyPrefix{tableNamed(table).AllMigrations()}}
	entries, err := d.readAll(ctx, c, q)
	if err != nil {
		return nil, err
	}
	lists := migrationLists{}
	return lists, lists.add(entries...)
}

// stateOfMigration says how far a migration has changed the records.
func stateOfMigration(all tableformat.Migrations, name string) string {
	if all.IsDone(name) {
		return "is done"
	} else if all.HasBegun(name) {
		return "is under way"
	}
	return "has not run"
}

// differences names the migrations that have got further in one place than in the other.
func differences(source, cluster tableformat.Migrations, sourceName string) (all []string) {
	names := map[string]bool{}
	for _, m := range slices.Concat(source.Done, source.Begun, cluster.Done, cluster.Begun) {
		names[m.Name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		there, here := stateOfMigration(source, name), stateOfMigration(cluster, name)
		if there != here {
			all = append(all, fmt.Sprintf("%s %s in the cluster, and %s in the %s", name, here,
				there, sourceName))
		} else if !source.Named(name).HasRangeOf(cluster.Named(name)) {
			all = append(all, fmt.Sprintf("%s is under way, and at another record in the %s", name,
				sourceName))
		}
	}
	return all
}

// migrationGuard compares the migrations of a source of records with those of the cluster.
type migrationGuard struct {
	off    bool // the operator has confirmed that they may differ
	source migrationLists
	// verdicts has, for each table that was compared, how its migrations differ, or "".
	verdicts map[string]string
	toBring  []string       // the tables that are to take over the migrations of the source
	expected migrationLists // in the cluster, as long as the records are being written
}

func (g *migrationGuard) define(f *flag.FlagSet) {
	g.source, g.expected, g.verdicts = migrationLists{}, migrationLists{}, map[string]string{}
	f.BoolVar(&g.off, otherMigrationsFlag, false, "also write records whose migrations differ")
}

// noteSource takes in an entry for which isOfMigrations holds.
func (g *migrationGuard) noteSource(e admin.Entry) error {
	table, _ := tableformat.Locate(e.Key)
	delete(g.verdicts, table.Name()) // a file may hold several exports
	return g.source.add(e)
}

// compare returns how the migrations of a table differ, or "". A table without records can take
// over those that it lacks. But it cannot give up any: a running service relies on those that are
// done, and would not run them again.
func (g *migrationGuard) compare(
	ctx context.Context, c *console, d *dataClient, table, sourceName string,
) (string, error) {
	if verdict, known := g.verdicts[table]; known {
		return verdict, nil
	}
	lists, err := d.readMigrations(ctx, c, table)
	if err != nil {
		return "", err
	}
	source, cluster := g.source[table], lists[table]
	verdict := strings.Join(differences(source, cluster, sourceName), "; ")
	isAhead := slices.ContainsFunc(cluster.Done,
		func(m tableformat.Migration) bool { return !source.IsDone(m.Name) })
	if verdict != "" && !isAhead {
		first, err := d.readAll(ctx, c,
			admin.Query{Prefixes: []admin.KeyPrefix{recordsOf(table, "")}, Limit: 1, KeysOnly: true})
		if err != nil {
			return "", err
		} else if len(first) == 0 {
			verdict, g.toBring = "", append(g.toBring, table)
		}
	}
	if verdict == "" {
		g.expected[table] = source
	}
	g.verdicts[table] = verdict
	return verdict, nil
}

// bringAlong must come before the records. After a break, the tables are then still empty, or agree
// with the source.
func (g *migrationGuard) bringAlong(ctx context.Context, c *console, d *dataClient) error {
	for _, name := range g.toBring {
		table, source := tableNamed(name), g.source[name]
		var begun []tableformat.Migration
		for _, m := range source.Begun {
			m.Host, m.At, m.Error, m.Record = "", time.Time{}, "", nil // those are of the source
			begun = append(begun, m)
		}
		w := admin.Write{Action: admin.Import, Overwrite: true}
		w.Add(admin.Entry{Key: table.BegunMigrations(), Value: tableformat.EncodeMigrations(begun)})
		w.Add(admin.Entry{Key: table.DoneMigrations(),
			Value: tableformat.EncodeMigrations(source.Done)})
		if o, err := d.writeAgain(ctx, c, w); err != nil {
			return err
		} else if len(o.LeftOut) > 0 {
			return fmt.Errorf("the migrations of table %s cannot be stored: %s", name,
				o.LeftOut[0].Why)
		}
	}
	g.toBring = nil
	return nil
}

// recheck follows the records. It tells of each table in which a migration has run meanwhile.
func (g *migrationGuard) recheck(
	ctx context.Context, c *console, d *dataClient, lacks func(string),
) error {
	for _, table := range slices.Sorted(maps.Keys(g.expected)) {
		now, err := d.readMigrations(ctx, c, table)
		if err != nil {
			return err
		}
		if all := differences(g.expected[table], now[table], "source"); all != nil {
			lacks(fmt.Sprintf("the migrations of table %s, which have run while its records were "+
				"written, and may have missed some: %s", table, strings.Join(all, "; ")))
		}
	}
	return nil
}

// admitRecord reports whether an import may go on with a key. It leaves out the records of a table
// whose migrations differ.
func (l *loader) admitRecord(key []byte) (bool, error) {
	table, id := tableformat.Locate(key)
	if id == "" || l.dryRun {
		return true, nil
	}
	g := &l.migrations
	verdict, err := g.compare(l.ctx, l.console, l.client, table.Name(), "source")
	if err == nil {
		err = g.bringAlong(l.ctx, l.console, l.client)
	}
	if err == nil && verdict != "" && !g.off {
		l.LeaveOut(key, fmt.Sprintf("the migrations of table %s differ: %s; -%s takes the "+
			"records as they are", table.Name(), verdict, otherMigrationsFlag))
		return false, nil
	}
	return err == nil, err
}

func (l *loader) recheckMigrations() error {
	return l.migrations.recheck(l.ctx, l.console, l.client, l.Lacks)
}

// planMigrations refuses a rewind of a table whose migrations differ. It only tells of those of
// other tables, because nobody knows what else their functions have written.
func (r *rewindJob) planMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	if err := r.source.Pages(ctx, allMigrations(), time.UnixMilli(0),
		func(p admin.Page) error { return g.source.add(p.List...) }); err != nil {
		return fmt.Errorf("in the backup: %w", err)
	}
	if err := r.compareMigrations(ctx); err != nil || r.plan.total() == (changes{}) {
		return err
	}
	return r.describeOtherMigrations(ctx)
}

// settleMigrations comes right before the writes. The question and the review may have taken long.
func (r *rewindJob) settleMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	if !g.off {
		clear(g.verdicts)
		g.toBring = nil
		if err := r.compareMigrations(ctx); err != nil {
			return err
		}
	}
	return g.bringAlong(ctx, r.console, r.client)
}

func (r *rewindJob) compareMigrations(ctx context.Context) error {
	g, differ := &r.loader.migrations, false
	for _, t := range r.plan.tables {
		verdict, err := g.compare(ctx, r.console, r.client, t.layout.Name(), "backup")
		if err != nil {
			return err
		} else if verdict != "" {
			differ = true
			printParagraphs(r.out, []string{fmt.Sprintf("The migrations of table %s differ: %s. "+
				"The records would come back as they were, and the migrations would stay as "+
				"they are.", t.layout.Name(), verdict)})
		}
	}
	if differ && !g.off {
		r.complain("nothing was changed: the migrations differ\ngive a time after them, or -" +
			otherMigrationsFlag + " to take the records as they were")
		return exitLacking
	}
	return nil
}

func (r *rewindJob) describeOtherMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	now, err := r.client.readMigrations(ctx, r.console, "*")
	for _, table := range slices.Sorted(maps.Keys(now)) {
		_, isCompared := g.verdicts[table]
		if all := differences(g.source[table], now[table], "backup"); all != nil && !isCompared {
			printParagraphs(r.out, []string{fmt.Sprintf("The migrations of table %s differ: %s. "+
				"If one has written to what you have selected, as in the split of a table, the "+
				"rewind undoes that.", table, strings.Join(all, "; "))})
		}
	}
	return err
}
