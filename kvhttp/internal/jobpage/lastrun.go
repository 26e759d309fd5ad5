package jobpage

import (
	"time"

	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// lastRun is the last run of a periodic job that has begun and ended, in words.
type lastRun struct {
	Text    string    // "done 24 s ago", "died 3 h ago" or "none yet"
	Class   string    // of the style
	Ended   time.Time // zero if there is no such run
	Link    string    // to its job, if that can still be found
	Remarks []string  // on it, and on the periods that have had no run
}

// resumedFor is how long the page names the periods that a hold has skipped, unless no run follows.
const resumedFor = 7 * 24 * time.Hour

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
	m := p.Missed
	switch {
	case m.First.IsZero():
	case m.Resumed.IsZero():
		l.Remarks = append(l.Remarks, "The run of "+stamp(m.First)+" was cancelled while it waited.")
	case e.now.Sub(m.Resumed) < resumedFor || l.Ended.Before(m.Resumed):
		l.Remarks = append(l.Remarks, "The schedule was held, and has skipped its periods from "+
			stamp(m.First)+" until "+stamp(m.Resumed)+".")
	}
	return l, nil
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
