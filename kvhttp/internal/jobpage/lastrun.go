package jobpage

import (
	"slices"
	"time"

	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// lastRun is the record of a periodic job in words: the last run that has begun and ended, the latest
// death, and the periods that have had no run.
type lastRun struct {
	Text    string    // "done 24 s ago", "died 3 h ago" or "none yet"
	Class   string    // of the style
	Ended   time.Time // zero if there is no such run
	Link    string    // to its job, if that can still be found
	Remarks []string  // on that run

	// Death tells of an earlier run that has died, and is still a dead letter. DeathLink leads there.
	Death, DeathLink string
	// Skips are the recent ranges of skipped periods, and EarlierSkips the others, the latest first.
	Skips, EarlierSkips []string
}

// A range counts as recent for recentFor, and until a run has followed. A row shows recentSkips.
const recentFor, recentSkips = 7 * 24 * time.Hour, 3

func (e *explainer) lastRun(a address, p rawqueue.Series) (lastRun, error) {
	l := lastRun{Text: "none yet", Ended: p.Last.Ended}
	switch p.Last.State() {
	case rawqueue.IsDone:
		l.Text = "done " + relative(l.Ended, e.now)
	case rawqueue.IsDead:
		l.Text, l.Class = "died "+relative(l.Ended, e.now), "no"
	case rawqueue.IsCancelled:
		l.Text, l.Class = "cancelled "+relative(l.Ended, e.now), "mild"
	default:
		if !p.Ended.IsZero() { // v0.8 has written the series, or each run was skipped
			l.Text = "none recorded"
		}
	}
	l.Remarks = remarksOn(p.Last)
	if p.Last.ID != "" {
		j, err := e.queue.Find(e.reader, p.Last.ID)
		if err != nil {
			return l, err
		}
		if j.State() != 0 {
			l.Link = a.Job(j.ID())
		}
		if p.Last.State() == rawqueue.IsDead && j.State() != rawqueue.IsDead {
			l.Remarks = append(l.Remarks, "It has since been retried or removed.")
		}
	}
	l.describeSkips(p.Record, e.now)
	if p.Died.ID == "" || p.Died.ID == p.Last.ID {
		return l, nil
	}
	died, err := e.queue.Find(e.reader, p.Died.ID)
	if died.State() == rawqueue.IsDead {
		l.Death = "The run of " + stamp(p.Died.Due) + " is still dead."
		l.DeathLink = a.Job(died.ID())
	}
	return l, err
}

func (l *lastRun) describeSkips(record rawqueue.Record, now time.Time) {
	for _, skip := range slices.Backward(record.Skips) {
		text := "Has skipped " + stamp(skip.First)
		if !skip.Last.Equal(skip.First) {
			text += " to " + stamp(skip.Last)
		}
		text += ": " + skip.Reason.Text() + "."
		isRecent := now.Sub(skip.Last) < recentFor || record.Last.Due.Before(skip.Last)
		if isRecent && len(l.Skips) < recentSkips {
			l.Skips = append(l.Skips, text)
		} else {
			l.EarlierSkips = append(l.EarlierSkips, text)
		}
	}
	if record.OlderSkips > 0 {
		l.EarlierSkips = append(l.EarlierSkips,
			"No longer listed: "+words.Count(record.OlderSkips, "older range")+".")
	}
}

// remarksOn says in what a run has differed from one that succeeds on time.
func remarksOn(run rawqueue.LastRun) (remarks []string) {
	if run.Extra {
		remarks = append(remarks, "It was an extra run, by Run now.")
	}
	if run.Failed > 0 {
		remarks = append(remarks, "It had "+words.Count(run.Failed, "failed attempt")+".")
	}
	if run.Began.IsZero() {
		return remarks
	}
	if late := run.Began.Sub(run.Due); late >= dueGrace {
		remarks = append(remarks, "Its last attempt began "+span(late)+" after the run was due.")
	}
	if took := run.Ended.Sub(run.Began); took >= dueGrace {
		remarks = append(remarks, "Its last attempt lasted "+span(took)+".")
	}
	return remarks
}

func stamp(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }
