package diagnose

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/tableformat"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// doneShown is how long a notice says that a migration is done.
const doneShown = 24 * time.Hour

// checkMigrations only warns, so that it holds up no rolling restart, which may be the remedy.
func (c *reportBuilder) checkMigrations() {
	for _, t := range c.tables {
		if t.migrationsGarbled {
			c.problem(report.VerdictWatch, "migration_fails").
				says("The list of the migrations of the table %s cannot be read, so none runs.",
					t.name).
				advises("Export its keys from the latest backup, and give that file to `kvctl "+
					"import -raw -overwrite`. To export them:").
				run("export -backup BACKUP -out FILE", cluster.NodeID(tableformat.Root+t.name+"/g/"))
		}
		for _, m := range t.migrations {
			c.checkMigration(m)
		}
	}
}

func (c *reportBuilder) checkMigration(m tableformat.MigrationState) {
	host := cluster.NodeID(m.Host)
	switch {
	case m.State == tableformat.MigrationFailing && !c.showsData:
		where := ""
		if m.Record != nil {
			where = " at a record"
		}
		c.problem(report.VerdictWatch, "migration_fails", host).
			says("%s fails on %s%s. %s", titleOf(m), host, where, passedBy(m)).
			advises("It is tried again within a minute. The details may hold users' data, so they "+
				"are only in the log of %s, and in the output of:", host).
			run("status")
	case m.State == tableformat.MigrationFailing && m.Record != nil:
		c.problem(report.VerdictWatch, "migration_fails", host).
			says("%s fails on %s at the record %.300q. %s", titleOf(m), host, m.Record, passedBy(m)).
			because(m.Error).
			advises("It is tried again within a minute. Correct or delete the record, or deploy "+
				"a release that mends the migration. To see the record:").
			run("get -record", cluster.NodeID(m.Record))
	case m.State == tableformat.MigrationFailing:
		c.problem(report.VerdictWatch, "migration_fails", host).
			says("%s fails on %s. %s", titleOf(m), host, passedBy(m)).because(m.Error).
			advises("It is tried again within a minute. Remove the cause.")
	case m.State == tableformat.MigrationStalled:
		c.problem(report.VerdictWatch, "migration_stalled", host).
			says("%s has made no progress for %s. %s", titleOf(m), words.Age(c.At, m.At),
				passedBy(m)).
			advises("It has last run on %s. See that a program which declares it is running, and "+
				"that its function returns.", host)
	}
}

// listMigrations lists no migration as work of the report: one may take hours, and a script that
// waits for a settled cluster must not wait for it.
func (c *reportBuilder) listMigrations() {
	for _, t := range c.tables {
		for _, m := range t.migrations {
			entry := migrationEntry(m)
			if c.showsData {
				entry.Error, entry.Record = m.Error, string(m.Record)
			}
			c.out.Migrations = append(c.out.Migrations, entry)
			if text := c.migrationNotice(m); text != "" {
				c.out.Notices = append(c.out.Notices,
					report.Notice{Kind: "migration", Text: text, Nodes: entry.Hosts})
			}
		}
	}
}

func migrationEntry(m tableformat.MigrationState) report.Migration {
	entry := report.Migration{Table: m.Table, Name: m.Name, State: m.State, WaitsFor: m.Wait.For,
		Hosts: append([]string{}, m.Wait.Hosts...), Records: m.Records, Percent: percentOf(m),
		LeftSeconds: -1}
	if m.Host != "" && m.State != tableformat.MigrationWaiting {
		entry.Hosts = []string{m.Host}
	}
	if left := m.Left(); left >= 0 {
		entry.LeftSeconds = left.Seconds()
	}
	return entry
}

// migrationNotice returns "" for a migration that is a problem, or was done long ago.
func (c *reportBuilder) migrationNotice(m tableformat.MigrationState) string {
	switch m.State {
	case tableformat.MigrationWaiting:
		text := titleOf(m) + " " + c.waitOf(m.Wait)
		if m.Records > 0 {
			text += " " + passedBy(m)
		}
		return text
	case tableformat.MigrationRunning:
		if m.Host == "" {
			return titleOf(m) + " begins as soon as a program that declares it has started."
		}
		text := fmt.Sprintf("%s runs on %s. %s", titleOf(m), cluster.NodeID(m.Host), passedBy(m))
		if left := m.Left(); left >= 0 {
			text += " It has " + words.TimeLeft(left.Seconds()) + "."
		}
		return text
	case tableformat.MigrationDone:
		if m.Records > 0 && c.At.Sub(m.At) < doneShown {
			return fmt.Sprintf("%s is done. It has passed %s, and ended %s ago.", titleOf(m),
				words.Count(int(m.Records), "record"), words.Age(c.At, m.At))
		}
	}
	return ""
}

func (c *reportBuilder) waitOf(w tableformat.Wait) string {
	switch w.For {
	case tableformat.WaitsForMigration:
		return "waits for the migration " + w.Migration + "."
	case tableformat.WaitsForDeclaration:
		return "waits for a program that declares it."
	}
	var hosts []cluster.NodeID
	for _, host := range w.Hosts {
		hosts = append(hosts, cluster.NodeID(host))
	}
	where := "a worker"
	if hosts != nil {
		where = c.list(hosts)
	}
	return "waits while a program that does not know it runs on " + where + ". Finish the " +
		"deployment, or name the migration in that program's Options.Allows. A program counts as " +
		"running for a minute after its end."
}

func titleOf(m tableformat.MigrationState) string {
	return fmt.Sprintf("The migration %s of the table %s", m.Name, m.Table)
}

// percentOf stays below 100 until the end, because records may have come since they were counted.
func percentOf(m tableformat.MigrationState) float64 {
	switch {
	case m.State == tableformat.MigrationDone:
		return 100
	case m.Expected == 0:
		return -1
	}
	return min(100*float64(m.Records)/float64(m.Expected), 99)
}

func passedBy(m tableformat.MigrationState) string {
	text := "It has passed " + words.Count(int(m.Records), "record")
	if percent := percentOf(m); percent >= 0 {
		text += fmt.Sprintf(" (%d %%)", int(percent))
	}
	return text + "."
}
