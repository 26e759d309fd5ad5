package diagnose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

const (
	// tablesTimeout bounds how long a status reads tables. It judges those that it has read by then.
	tablesTimeout = time.Second
	// repairShown is how long the status tells of a repair.
	repairShown = 24 * time.Hour
)

// tableChecks is what programs have noted about their checks of a table, and its migrations.
type tableChecks struct {
	name string
	format.Checks
	running *format.Checking

	migrations        []format.MigrationState
	migrationsGarbled bool
}

// readTables stops at an error. Other problems tell why a store cannot be read.
func readTables(ctx context.Context, n *kv.Node) (found []tableChecks) {
	ctx, cancel := WithTimeout(ctx, n, tablesTimeout)
	defer cancel()
	names, _ := census.Names(ctx, n)
	site := format.SiteOf(n)
	for _, name := range names {
		l := format.Layout{Prefix: format.Root + name + "/"}
		items, err := n.Reader(ctx).GetMany([][]byte{l.Checks(), l.Checker()})
		if err != nil {
			break
		}
		t := tableChecks{name: name, Checks: format.DecodeChecks(items[0].Value)}
		if n.Now().Sub(t.Repair.At) > repairShown {
			t.Repair = format.Repair{}
		}
		if n.Now().Sub(t.Undone.At) > repairShown {
			t.Undone = format.Undone{}
		}
		if items[1].Exists() {
			t.running = new(format.Checking)
			_ = json.Unmarshal(items[1].Value, t.running) // it is empty if kvctl has asked
		}
		t.migrations, err = site.States(ctx, l)
		t.migrationsGarbled = errors.Is(err, format.ErrMigrationsFormat)
		found = append(found, t)
	}
	return found
}

// checkTables only warns, so that it holds up no rolling restart, which may be the remedy.
func (c *reportBuilder) checkTables() {
	for _, t := range c.tables {
		for _, b := range t.Builds {
			c.checkOutcome(t.name, b.Checked)
		}
	}
}

// checkOutcome shows no keys, because those are the users' data.
func (c *reportBuilder) checkOutcome(table string, o format.Outcome) {
	host := cluster.NodeID(o.Host)
	if o.Duplicates != nil {
		c.problem(report.VerdictWatch, "table_duplicate", host).
			says("Records of the table %s have the same key in the unique %s, which finds only "+
				"one of them.", table, c.indexes(o.Duplicates)).
			advises("The log of %s names two of them. Change or delete one. The table is checked "+
				"again by itself.", host)
	}
	if o.Unfit {
		c.problem(report.VerdictWatch, "table_unfit", host).
			says("The table %s has a record that the program on %s cannot decode or index.",
				table, host).
			advises("The log of %s names it. Change or delete it. The table is checked again by "+
				"itself.", host)
	}
	if o.Waiting != nil {
		c.problem(report.VerdictWatch, "table_differs", host).
			says("The table %s does not fit the program on %s in the %s, so queries may miss "+
				"records.", table, host, c.indexes(o.Waiting)).
			advises("The repair waits while a build runs that gives the index other keys. Finish " +
				"the deployment, or roll it back. If several programs share the table for good, " +
				"give them the same function.")
	}
	if o.Expiries > 0 {
		c.problem(report.VerdictWatch, "table_expiries", host).
			says("The table %s keeps %s more than a day longer than Options.Expires of the "+
				"program on %s says.", table, words.Count(o.Expiries, "record"), host).
			advises("Doing nothing is safe: they keep their stored times. If they should go " +
				"sooner, deploy a higher Options.ExpiresVersion than the table has ever had.")
	}
	if o.Expiring > 0 {
		c.problem(report.VerdictWatch, "table_expiries", host).
			says("The table %s lets %s expire, which the program on %s would keep for ever.",
				table, words.Count(o.Expiring, "record"), host).
			advises("To keep them, which loses nothing, deploy a higher Options.ExpiresVersion " +
				"than the table has ever had. If they should expire, as tokens that lack a new " +
				"field may, do nothing.")
	}
}

// noteTables tells of checks and repairs. A check is no work of the report: it follows each
// deployment, and a script that waits for a settled cluster must not wait for it.
func (c *reportBuilder) noteTables() {
	for _, t := range c.tables {
		if r := t.running; r != nil && r.Host == "" {
			c.out.Notices = append(c.out.Notices, report.Notice{Kind: "table_check",
				Text:  fmt.Sprintf("The table %s is being checked, as kvctl has asked.", t.name),
				Nodes: []string{}})
		} else if r != nil {
			host, does := cluster.NodeID(r.Host), "checks"
			if r.Repairing {
				does = "repairs"
			}
			c.note("table_check", []cluster.NodeID{host}, "%s %s the table %s in the background, "+
				"and has compared %s.", host, does, t.name, words.Count(int(r.Records), "record"))
		}
		if r := t.Repair; !r.At.IsZero() {
			c.note("table_repaired", []cluster.NodeID{cluster.NodeID(r.Host)}, "A check has "+
				"repaired the %s of the table %s, %s ago: %s, %s and %s.", c.indexes(r.Indexes),
				t.name, words.Age(c.At, r.At), words.Count(r.Records, "record"),
				words.Count(r.Entries, "stray key"), words.Count(r.Totals, "total"))
		}
		if u := t.Undone; !u.At.IsZero() {
			host := cluster.NodeID(u.Host)
			c.note("table_lengthened", []cluster.NodeID{host}, "A program with a lower "+
				"Options.ExpiresVersion on %s has lengthened or removed the expiries of %s of the "+
				"table %s, %s ago. If that was a rollback, do nothing. If it is a tool, give it "+
				"the Expires and the ExpiresVersion of the service.", host,
				words.Count(u.Records, "record"), t.name, words.Age(c.At, u.At))
		}
	}
}

// indexes returns "index a", or "indexes a and b".
func (c *reportBuilder) indexes(names []string) string {
	var list []cluster.NodeID
	for _, name := range names {
		list = append(list, cluster.NodeID(name))
	}
	if len(list) == 1 {
		return "index " + c.list(list)
	}
	return "indexes " + c.list(list)
}
