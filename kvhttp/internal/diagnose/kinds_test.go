//go:build heavy

package diagnose

import (
	"os"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/kvhttp/report"
)

// UsersData stands in each key and error that a page must not show.
const UsersData = "ann@example.com"

// ReportOfEachKind returns, by the kind of a problem, the report of a cluster that has it.
func ReportOfEachKind() map[string]report.ClusterReport {
	reports := map[string]report.ClusterReport{}
	for kind, spoil := range faultsOfClusters() {
		c := newClusterCase()
		spoil(c)
		reports[kind] = c.report()
	}
	for kind, spoil := range faultsOfServices() {
		b := newClusterCase().builder()
		spoil(b)
		reports[kind] = b.build()
	}
	return reports
}

func faultsOfClusters() map[string]func(*clusterCase) {
	type c = *clusterCase
	half, down := cluster.Slots(0, 8191), survey.Answer{Err: os.ErrClosed}
	archive := func(a survey.Archive) func(c) {
		a.Name, a.WarnAfter = "main", time.Minute
		return func(c c) { c.a.Archive = &a }
	}
	sick := func(a cluster.Ailment) func(c) { return func(c c) { c.addThird(a) } }
	outsider := func(n survey.Node) func(c) {
		return func(c c) { c.Answers["x"] = survey.Answer{Node: n} }
	}
	return map[string]func(c){
		"archive_ahead":   archive(survey.Archive{Ahead: "t1", Trouble: "x", Failure: "x"}),
		"archive_failing": archive(survey.Archive{Failure: "put data/1: permission denied"}),
		"archive_late":    archive(survey.Archive{Age: time.Hour}),
		"archive_trouble": archive(survey.Archive{Trouble: "x", Failure: "x"}),
		"cert_expired":    func(c c) { c.b.CertExpires = c.At },
		"cert_expiring":   func(c c) { c.b.CertExpires = c.At.Add(time.Hour) },
		"clocks_disagree": func(c c) { c.a.ClockDispute = time.Hour },
		"dead_slots":      func(c c) { c.a = down },
		"disk_full":       func(c c) { c.a.DiskFull = true },
		"disk_low":        func(c c) { c.b.DiskLow = true },
		"disputed": func(c c) {
			begin := cluster.BeginDispute(c.g, "b")
			c.g.Transition = cluster.Transition{Kind: begin.Kind, ID: begin.ID, To: begin.To}
		},
		"failover_waits":   c.losePower,
		"few_copies":       func(c c) { c.View.Placement.Copies = 3 },
		"few_voters":       func(c c) { c.Quorum.Voters = c.Quorum.Voters[:2] },
		"gave_up":          outsider(survey.Node{GaveUp: true}),
		"guessable_secret": func(c c) { c.b.Plan.GuessableSecret = "x" },
		"left_group":       outsider(survey.Node{Holds: cluster.GroupID{1}}),
		"low_level":        func(c c) { c.a.MaxLevel, c.b.MaxLevel = 1, 1 },
		"majority_lost":    func(c c) { c.Quorum.Leader, c.Quorum.Lost = "", os.ErrNotExist },
		"move_failed":      func(c c) { c.b.Plan.Err = "x" },
		"near_limit":       func(c c) { c.b.Kept, c.b.Limit = 100, 100 },
		"no_answer":        func(c c) { c.b = down },
		"no_leader":        func(c c) { c.Quorum.Leader = "" },
		"no_place":         func(c c) { c.b.Plan.Stranded = "x" },
		"no_quorum":        c.loseQuorum,
		"no_replica":       func(c c) { c.g.Members = c.g.Members[:1] },
		"node_failed":      func(c c) { c.b.State = "Failed" },
		"not_encrypted":    func(c c) { c.a.KeyID, c.b.KeyID = "k", survey.NoKey },
		"not_in_sync":      func(c c) { c.a.Replicas[0].Linked = false },
		"overloaded":       func(c c) { c.a.Overload = "disk" },
		"part_failed":      func(c c) { c.b.Plan.PartFailed = "x" },
		"paused":           func(c c) { c.View.Placement.Paused = true },
		"primary_declines": func(c c) { c.g.Members[0].Health.Declines = true },
		"sick_cpu":         sick(cluster.Starved),
		"sick_disk":        sick(cluster.SlowDisk),
		"sick_host":        sick(cluster.Unknown),
		"sick_link":        sick(cluster.SlowLink),
		"slow_voters":      func(c c) { c.a.Renewal = time.Second },
		"store_damaged":    func(c c) { c.b.Damage, c.g.Members[1].Restarted = "x", true },
		"stuck_intent":     func(c c) { c.a.Transactions = intentOf(time.Hour) },
		"too_few_in_sync":  func(c c) { c.a.Lacks = 1 },
		"two_clusters":     func(c c) { c.Quorum.Voters[2].Foreign = true },
		"unknown_node":     func(c c) { c.b.Incarnation++ },
		"unowned_slots":    func(c c) { c.g.Slots = half },
		"voter_lost": func(c c) {
			c.Quorum.Voters[2] = cluster.Voter{ID: "c", Emptied: true}
		},
		"voter_short": func(c c) { c.Quorum.Voters[2].Votes = false },
		"writes_held": func(c c) { c.a.Writes = half },
		"wrong_clock": func(c c) { c.b.ClockOffset = time.Hour },
	}
}

// loseQuorum leaves the primary alone, and without a lease.
func (c *clusterCase) loseQuorum() {
	c.View.Version, c.Quorum.Leader = 1, ""
	c.Quorum.Voters[1], c.Quorum.Voters[2] = cluster.Voter{ID: "b"}, cluster.Voter{ID: "c"}
	c.a.Reads, c.b = cluster.SlotSet{}, survey.Answer{Err: os.ErrClosed}
}

func faultsOfServices() map[string]func(*reportBuilder) {
	type b = *reportBuilder
	queue := func(t rawqueue.Trouble) func(b) {
		t.Queue = rawqueue.Named("mails")
		return func(b b) { b.queues = []rawqueue.Trouble{t} }
	}
	table := func(o format.Outcome) func(b) {
		checks := format.Checks{Builds: []format.Build{{Checked: o}}}
		return func(b b) { b.tables = []tableChecks{{name: "users", Checks: checks}} }
	}
	migration := func(state string) func(b) {
		m := format.MigrationState{Table: "users", State: state}
		m.Name, m.Record, m.Error = "plan", []byte(UsersData), UsersData
		if state == format.MigrationWaiting {
			m.Wait.For, m.Undecided, m.Example = format.WaitsForDecision, 1, []byte(UsersData)
		}
		return func(b b) { b.tables = []tableChecks{{migrations: []format.MigrationState{m}}} }
	}
	return map[string]func(b){
		"jobs_dead":          queue(rawqueue.Trouble{Died: 1}),
		"jobs_failing":       queue(rawqueue.Trouble{Tries: triesToWorry}),
		"jobs_incompatible":  queue(rawqueue.Trouble{Incompatible: 1, UnknownFields: "cents"}),
		"jobs_overdue":       queue(rawqueue.Trouble{Overdue: 1}),
		"jobs_panicked":      queue(rawqueue.Trouble{Panicked: 1}),
		"queue_paused":       queue(rawqueue.Trouble{Paused: true}),
		"queue_stalled":      queue(rawqueue.Trouble{Stall: rawqueue.Stall{Free: 1}}),
		"queue_unserved":     queue(rawqueue.Trouble{OldestDue: time.Hour}),
		"schedule_held":      queue(rawqueue.Trouble{Held: []rawqueue.Series{{Name: "invoices"}}}),
		"table_differs":      table(format.Outcome{Waiting: []string{"email"}}),
		"table_duplicate":    table(format.Outcome{Duplicates: []string{"email"}}),
		"table_unfit":        table(format.Outcome{Unfit: true}),
		"migration_fails":    migration(format.MigrationFailing),
		"migration_stalled":  migration(format.MigrationStalled),
		"migration_outdated": migration(format.MigrationWaiting),
		"table_expiries":     table(format.Outcome{Expiries: 3}),
		"texts_too_long": func(b b) {
			users := format.Layout{Prefix: format.Root + "users/"}
			b.longTexts = []longTexts{{rawtable.Search{Table: users}, [][]byte{[]byte(UsersData)}}}
		},
	}
}
