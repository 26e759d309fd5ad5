package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// doneShown is how long a notice says that a migration is done.
const doneShown = 24 * time.Hour

// These texts go with more than one state of a migration.
const (
	mendRecord = "It is tried again within a minute. Correct or delete the record, or deploy a " +
		"release that mends the migration."
	mendCause = "It is tried again within a minute. Remove the cause, or deploy a release that " +
		"mends the migration."
)

// checkMigrations only warns, so that it holds up no rolling restart, which may be the remedy.
func (c *reportBuilder) checkMigrations() {
	for _, t := range c.tables {
		if t.migrationsGarbled {
			c.problem(report.VerdictWatch, "migration_fails").
				says("The list of the migrations of the table %s cannot be read, so none runs.",
					t.name).
				advises("Export its keys from the latest backup, and give that file to `kvctl "+
					"import -raw -overwrite`. To export them:").
				run("export -backup BACKUP -out FILE", cluster.NodeID(format.Root+t.name+"/g/"))
		}
		for _, m := range t.migrations {
			c.checkMigration(m)
		}
	}
}

func (c *reportBuilder) checkMigration(m format.MigrationState) {
	host := cluster.NodeID(m.Host)
	switch {
	case m.OnlyAccept:
		c.problem(report.VerdictWatch, "migration_outdated").
			says("%s waits for a decision: a rollback's writes were not migrated.", titleOf(m)).
			advises("A release has required it, so running it again could erase data. The table's "+
				"later migrations wait. Correct the records that the rollback has written, if you "+
				"know them, and then run:").
			run("migration accept", cluster.NodeID(m.Table), cluster.NodeID(m.Name))
	case m.Wait.For == format.WaitsForDecision:
		example := ""
		if c.showsData {
			example = fmt.Sprintf(", such as %.300q", m.Example)
		}
		c.problem(report.VerdictWatch, "migration_outdated").
			says("%s waits for a decision. A program that does not name it may have changed %s "+
				"that it would change again%s.", titleOf(m),
				words.Count(int(m.Undecided), "record"), example).
			advises("%s", format.DecisionAdvice(m.Table, m.Name, m.Overtaken))
	case m.State == format.MigrationFailing && !c.showsData:
		where, remedy := "", mendCause
		if m.Record != nil {
			where, remedy = " at a record", mendRecord
		}
		c.problem(report.VerdictWatch, "migration_fails", host).
			says("%s fails on %s%s. %s", titleOf(m), host, where, passedBy(m)).
			advises("%s The details may hold users' data, so they are only in the log of %s, and "+
				"in the output of:", remedy, host).
			run("status")
	case m.State == format.MigrationFailing && m.Record != nil:
		c.problem(report.VerdictWatch, "migration_fails", host).
			says("%s fails on %s at the record %.300q. %s", titleOf(m), host, m.Record, passedBy(m)).
			because(m.Error).
			advises("%s To see the record:", mendRecord).
			run("get -record", cluster.NodeID(m.Record))
	case m.State == format.MigrationFailing:
		c.problem(report.VerdictWatch, "migration_fails", host).
			says("%s fails on %s. %s", titleOf(m), host, passedBy(m)).because(m.Error).
			advises(mendCause)
	case m.State == format.MigrationStalled:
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
				if m.Wait.For == format.WaitsForDecision {
					entry.Record = string(m.Example)
				}
			}
			c.out.Migrations = append(c.out.Migrations, entry)
			if text := c.migrationNotice(m); text != "" {
				c.out.Notices = append(c.out.Notices,
					report.Notice{Kind: noticeKind(m), Text: text, Nodes: entry.Hosts})
			}
		}
	}
}

// noticeKind sets a migration apart that does not go on until somebody deploys. The pages show that
// at their top. It is no problem, because it is so in the middle of each deployment and rollback.
func noticeKind(m format.MigrationState) string {
	held := []string{format.WaitsForProgram, format.WaitsForDeclaration, format.WaitsForLevel}
	if slices.Contains(held, m.Wait.For) || m.UnnamedOn != nil {
		return "migration_held"
	}
	return "migration"
}

func migrationEntry(m format.MigrationState) report.Migration {
	entry := report.Migration{Table: m.Table, Name: m.Name, State: m.State, Hosts: []string{},
		Records: m.Records, Percent: percentOf(m), LeftSeconds: -1}
	switch {
	case m.State == format.MigrationWaiting:
		entry.WaitsFor, entry.Behind = m.Wait.For, m.Wait.Migration
		entry.Hosts = append(entry.Hosts, m.Wait.Hosts...)
		entry.Undecided = m.Undecided
	case m.UnnamedOn != nil:
		entry.Hosts = m.UnnamedOn
	case m.Host != "":
		entry.Hosts = []string{m.Host}
	}
	if left := m.Left(); left >= 0 {
		entry.LeftSeconds = left.Seconds()
	}
	return entry
}

// migrationNotice returns "" for a migration that is a problem, or was done long ago.
func (c *reportBuilder) migrationNotice(m format.MigrationState) string {
	switch m.State {
	case format.MigrationWaiting:
		if m.Wait.For == format.WaitsForDecision {
			return ""
		}
		text := titleOf(m) + " " + c.waitOf(m)
		if m.Records > 0 {
			text += " " + passedBy(m)
		}
		return text
	case format.MigrationRunning:
		if m.CatchUp {
			return titleOf(m) + " catches up with the writes of a program that does not name it. " +
				passedBy(m)
		}
		if m.Host == "" {
			return titleOf(m) + " begins as soon as a program that declares it has started."
		}
		text := fmt.Sprintf("%s runs on %s. %s", titleOf(m), cluster.NodeID(m.Host), passedBy(m))
		if left := m.Left(); left >= 0 {
			text += " It has " + words.TimeLeft(left.Seconds()) + "."
		}
		return text
	case format.MigrationDone:
		if m.UnnamedOn != nil {
			return fmt.Sprintf("%s is done, and a program that does not name it runs on %s. Its "+
				"writes are marked for the migration. %s", titleOf(m), c.whereRuns(m.UnnamedOn),
				format.UnnamedAdvice)
		}
		if m.Records > 0 && c.At.Sub(m.At) < doneShown {
			return fmt.Sprintf("%s is done. It has passed %s, and ended %s ago.", titleOf(m),
				words.Count(int(m.Records), "record"), words.Age(c.At, m.At))
		}
	}
	return ""
}

func (c *reportBuilder) waitOf(m format.MigrationState) string {
	switch m.Wait.For {
	case format.WaitsForMigration:
		table, name, _ := strings.Cut(m.Wait.Migration, "/")
		return fmt.Sprintf("waits for the migration %s of the table %s.", name, table)
	case format.WaitsForDeclaration:
		return "waits for a program that declares it."
	case format.WaitsForLevel:
		return "waits for the feature level to rise. Once no host needs to go back to v0.9, run " +
			"`kvctl level max`."
	}
	where := c.whereRuns(m.Wait.Hosts)
	const counts = "A program counts as running for a minute after its end."
	if format.IsExpires(m.Name) {
		return fmt.Sprintf("waits while a program without Options.ExpiresVersion %s runs on %s. "+
			"Finish the deployment, or give that program the Expires and the ExpiresVersion of "+
			"the service. %s",
			strings.TrimPrefix(m.Name, format.ExpiresMigration), where, counts)
	}
	if m.UnnamedOn != nil {
		return fmt.Sprintf("waits while a program that does not name it runs on %s. %s %s", where,
			format.UnnamedAdvice, counts)
	}
	return fmt.Sprintf("waits while a program that does not know it runs on %s. Finish the "+
		"deployment, or name the migration in that program's Options.Allows. %s", where, counts)
}

// whereRuns names the hosts of a program.
func (c *reportBuilder) whereRuns(ids []string) string {
	var hosts []cluster.NodeID
	for _, host := range ids {
		hosts = append(hosts, cluster.NodeID(host))
	}
	if hosts == nil {
		return "a worker"
	}
	return c.list(hosts)
}

func titleOf(m format.MigrationState) string {
	return fmt.Sprintf("The migration %s of the table %s", m.Name, m.Table)
}

// percentOf stays below 100 until the end, because records may have come since they were counted.
func percentOf(m format.MigrationState) float64 {
	switch {
	case m.State == format.MigrationDone:
		return 100
	case m.Expected == 0:
		return -1
	}
	return min(100*float64(m.Records)/float64(m.Expected), 99)
}

func passedBy(m format.MigrationState) string {
	text := "It has passed " + words.Count(int(m.Records), "record")
	if percent := percentOf(m); percent >= 0 {
		text += fmt.Sprintf(" (%d %%)", int(percent))
	}
	return text + "."
}
