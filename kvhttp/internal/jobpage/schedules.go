package jobpage

import (
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// A view has a few periodic jobs beside its rows. It counts up to maxSchedules more.
const fewSchedules, maxSchedules = 10, 1000

// scheduleList has some of the periodic jobs of a queue, or of a lane.
type scheduleList struct {
	Address address
	Paused  bool
	List    []schedule
	More    number // behind these
}

// schedule is a periodic job, with what an operator wants to know of its next run.
type schedule struct {
	rawqueue.Series
	Next    string // "in 26 d", "running", or "overdue by 24 s: the queue is paused"
	Trouble bool   // Next is no good news
}

// readSchedules returns a page of the periodic jobs that have the lane and the text of an address.
func readSchedules(
	r kv.Reader, a address, in rawqueue.Intake, now time.Time, pageSize int,
) (scheduleList, error) {
	l := scheduleList{Address: a.Home(a.LaneName).WithText(a.Text).OnPage(a.Page),
		Paused: in.Paused}
	skip, selection := a.Page*pageSize, a.selection()
	for p, err := range selection.Schedules(r) {
		switch {
		case err != nil:
			return l, err
		case !selection.HasSeries(p):
		case skip > 0:
			skip--
		case len(l.List) < pageSize:
			s, err := readSchedule(r, a.queue(), p, in, now)
			if err != nil {
				return l, err
			}
			l.List = append(l.List, s)
		case l.More.N < maxSchedules:
			l.More.N++
		default:
			l.More.AtLeast = true
			return l, nil
		}
	}
	return l, nil
}

// dueGrace is how long a consumer may take to start a run before that counts as overdue.
const dueGrace = 5 * time.Second

// readSchedule looks at the run only if its period has begun.
func readSchedule(
	r kv.Reader, q rawqueue.Queue, p rawqueue.Series, in rawqueue.Intake, now time.Time,
) (schedule, error) {
	p.Value = nil
	s := schedule{Series: p, Next: relative(p.Period, now)}
	if p.Period.After(now) {
		if s.Trouble = in.Paused; in.Paused {
			s.Next += ", but the queue is paused"
		}
		return s, nil
	}
	run, err := q.Find(r, p.Job)
	why := holdup(run, in, now)
	switch {
	case run.State() == rawqueue.IsRunning:
		s.Next = "running"
	case why == "" && now.Sub(p.Period) < dueGrace:
		s.Next = "now"
	case why == "":
		why = "it waits for a free worker"
		fallthrough
	default:
		s.Next, s.Trouble = fmt.Sprintf("overdue by %s: %s", words.Age(now, p.Period), why), true
	}
	return s, err
}

// holdup says why a job that waits does not start. It returns "" if only its turn is missing.
func holdup(j rawqueue.Job, in rawqueue.Intake, now time.Time) string {
	switch {
	case in.Paused:
		return "the queue is paused"
	case in.Consumers == 0:
		return "the queue has no consumer"
	case j.State() != rawqueue.IsWaiting:
		return ""
	case j.Blocked:
		return "another job has to end first"
	case j.Snoozed && j.Due().After(now):
		return "its handler has put it off, and it goes on " + relative(j.Due(), now)
	case j.Failed > 0 && j.Due().After(now):
		return fmt.Sprintf("it has failed %s, and is tried again %s",
			words.Count(j.Failed, "time"), relative(j.Due(), now))
	}
	return ""
}

// Rule returns the cron expression with its zone, or the period.
func (s schedule) Rule() string {
	switch given := s.Given(); {
	case given.Cron != "":
		return given.String()
	case given.Offset != 0:
		return "every " + period(given.Every) + ", plus " + period(given.Offset)
	default:
		return "every " + period(given.Every)
	}
}
