package kvprom

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// migrationFigures is the same type as format.MigrationFigures. It is spelled out, so that
// this module also builds with a root module that has no migrations.
type migrationFigures = struct {
	Table, Name, State, WaitsFor string
	Hosts                        []string
	Records, Expected            int64
	Left                         time.Duration
}

// MigrationDefinitions returns the metrics of the data migrations of tables. The slices belong to
// the caller.
func MigrationDefinitions() []Definition {
	const topic = "Migrations"
	const known = "for a migration that a running program declares, or that has begun"
	const estimated = "while its end can be estimated"
	labels := func(more ...string) []string {
		return append([]string{"table", "migration"}, more...)
	}
	return []Definition{
		{topic, "hessonite_migration_done", Gauge, labels(),
			"1 if the migration has passed all records, and has caught up.", known},
		{topic, "hessonite_migration_failing", Gauge, labels(),
			"1 if its last try has failed, if it has stalled for two minutes, or if it waits " +
				"for a decision.", known},
		{topic, "hessonite_migration_outdated", Gauge, labels(),
			"1 if it waits for a decision: `kvctl migration repeat` or `accept`.", known},
		{topic, "hessonite_migration_records", Gauge, labels(),
			"Records that the migration has passed.", known},
		{topic, "hessonite_migration_waiting", Gauge, labels("reason", "host"),
			"1, with the reason migration, declaration, decision or level, or with program and " +
				"each host of that program.", "while a migration waits"},
		{topic, "hessonite_migration_expected_records", Gauge, labels(),
			"Records that the table had when the migration began.", estimated},
		{topic, "hessonite_migration_left_seconds", Gauge, labels(),
			"How long the migration still takes at its pace so far.", estimated},
	}
}

// migrationsOf returns what reads the migrations of the tables that were prepared on a node, or nil
// if there is no such table.
func migrationsOf(n *kv.Node) *func(context.Context) []migrationFigures {
	return hook.Attached[atomic.Pointer[func(context.Context) []migrationFigures]](n).Load()
}

func (c *Collector) collectMigrations(ch chan<- prometheus.Metric) {
	read := migrationsOf(c.node)
	ctx, cancel := context.WithTimeout(context.Background(), findTimeout)
	defer cancel()
	var to []put
	for _, d := range MigrationDefinitions() {
		to = append(to, c.to(ch, d))
	}
	done, failing, outdated, records := to[0], to[1], to[2], to[3]
	waiting, expected, left := to[4], to[5], to[6]
	for _, m := range (*read)(ctx) {
		needsDecision := m.WaitsFor == "decision"
		done(bit(m.State == "done"), m.Table, m.Name)
		failing(bit(m.State == "failing" || m.State == "stalled" || needsDecision), m.Table, m.Name)
		outdated(bit(needsDecision), m.Table, m.Name)
		records(float64(m.Records), m.Table, m.Name)
		if m.State == "waiting" {
			for _, host := range m.Hosts {
				waiting(1, m.Table, m.Name, m.WaitsFor, host)
			}
			if len(m.Hosts) == 0 {
				waiting(1, m.Table, m.Name, m.WaitsFor, "")
			}
		}
		if m.Left >= 0 {
			expected(float64(m.Expected), m.Table, m.Name)
			left(m.Left.Seconds(), m.Table, m.Name)
		}
	}
}
