package pages

import (
	"cmp"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// Service is what both pages begin with. They show the verdict of its report, and no other.
type Service struct {
	Report  report.ClusterReport
	Figures census.Figures
	// Queues are what the problems of the report rest on. The figures may be a minute older.
	Queues     []rawqueue.Trouble
	Unanswered bool // the node could not ask its cluster, and Report says only that
}

// serviceCards has the rows of the first screen. They show nothing that a table or a queue holds,
// not even the name of a partition or a lane, because the pages ask for no login.
type serviceCards struct {
	Tables     folded[tableRow]
	Estimated  bool // a figure of a table is
	Queues     folded[queueRow]
	Plain      string // the plain keys beside these, or ""
	Migrations folded[report.Migration]
	Disks      folded[diskRow]
}

func makeCards(s Service) serviceCards {
	isEstimated := func(t admin.TableReport) bool { return t.RecordsEstimated || t.BytesEstimated }
	return serviceCards{
		Tables:     foldAt(5, tableRows(s.Figures.Tables)),
		Estimated:  slices.ContainsFunc(s.Figures.Tables, isEstimated),
		Queues:     foldAt(5, queueRows(s.Figures.Queues, s.Queues)),
		Plain:      plainText(s.Figures.Plain),
		Migrations: foldAt(3, migrationRows(s.Report.Migrations)),
		Disks:      foldAt(3, diskRows(s.Report.Nodes)),
	}
}

func plainText(p census.Plain) string {
	if p.Keys == 0 {
		return ""
	}
	return admin.Figure(words.Count(int(p.Keys), "key"), false, p.Capped) + ", with " +
		admin.Figure(words.Bytes(p.Bytes), p.Estimated, p.Capped)
}

type tableRow struct {
	Name, Records, Size     string
	Partitioned, Unreadable bool
	Indexes                 []admin.IndexReport
}

// tableRows puts the largest first, so that the fold hides what matters least.
func tableRows(tables []admin.TableReport) (rows []tableRow) {
	larger := func(a, b admin.TableReport) int { return cmp.Compare(b.Bytes, a.Bytes) }
	for _, t := range slices.SortedStableFunc(slices.Values(tables), larger) {
		rows = append(rows, tableRow{t.Name,
			admin.Figure(words.Number(t.Records), t.RecordsEstimated, t.Capped),
			admin.Figure(words.Bytes(t.Bytes), t.BytesEstimated, t.Capped),
			t.Partitioned, t.Unreadable, t.Indexes})
	}
	return rows
}

type queueRow struct {
	Name                            string
	Waiting, Running, Failing, Dead words.Bound
	Paused, Unserved                bool
}

// queueRows puts the queues with the most failing and dead jobs first, and then the longest. It
// takes what it can from the troubles, so that no row contradicts a problem.
func queueRows(queues []admin.QueueReport, troubles []rawqueue.Trouble) (rows []queueRow) {
	count := func(n int) words.Bound { return words.UpTo(n, rawqueue.MaxCount) }
	unknown := words.Bound{N: -1}
	at := map[string]int{}
	for i, q := range queues {
		at[q.Name] = i
		rows = append(rows, queueRow{q.Name, count(q.Due + q.Scheduled), count(q.Running),
			count(q.Failing), count(q.Dead), q.Paused, q.Consumers == 0 && q.Due > 0})
	}
	for _, t := range troubles {
		name := t.Queue.Name()
		if _, isMeasured := at[name]; !isMeasured {
			at[name] = len(rows)
			rows = append(rows, queueRow{Name: name, Waiting: unknown, Running: unknown, Dead: unknown})
		}
		row := &rows[at[name]]
		row.Failing, row.Paused = count(t.Failing), t.Paused
		row.Unserved = t.Consumers == 0 && (row.Unserved || t.OldestDue > 0)
		if t.Died > 0 { // otherwise the dead ones were not counted
			row.Dead = count(t.Dead)
		}
	}
	slices.SortStableFunc(rows, func(a, b queueRow) int {
		return cmp.Or(b.Failing.N+b.Dead.N-a.Failing.N-a.Dead.N, b.Waiting.N-a.Waiting.N)
	})
	return rows
}

// migrationRows puts those that are done last.
func migrationRows(all []report.Migration) []report.Migration {
	var open, done []report.Migration
	for _, m := range all {
		if m.State == "done" {
			done = append(done, m)
		} else {
			open = append(open, m)
		}
	}
	return append(open, done...)
}

// diskRow is a host. Free is -1 if it does not answer.
type diskRow struct {
	Host       string
	Used, Free int64
	Full       bool
}

// diskRows adds up the nodes of each host, which share a disk. The fullest disk is first.
func diskRows(nodes []report.ClusterNode) (rows []diskRow) {
	at := map[string]int{}
	for _, n := range nodes {
		if n.DiskFreeBytes < 0 && (n.Answers || n.Kind != "disk" || n.Verdict == report.VerdictOK) {
			continue // it has no disk, or has left
		}
		if _, known := at[n.Host]; !known {
			at[n.Host] = len(rows)
			rows = append(rows, diskRow{Host: n.Host, Free: -1})
		}
		row := &rows[at[n.Host]]
		row.Used += max(n.DiskBytes, 0)
		row.Free = max(row.Free, n.DiskFreeBytes)
		row.Full = row.Full || n.DiskFull
	}
	// Whole gigabytes count, so that hosts with equal disks keep their places.
	slices.SortStableFunc(rows, func(a, b diskRow) int {
		return cmp.Or(cmp.Compare(a.Free>>30, b.Free>>30), byNumber(a.Host, b.Host))
	})
	return rows
}
