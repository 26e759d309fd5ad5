package jobpage

import (
	"fmt"
	"maps"
	"slices"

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

// schedule is a periodic job, with what an operator wants to know of its last and its next run.
type schedule struct {
	rawqueue.Series
	Link    string // to its run, or else to a search for its jobs
	Partial bool   // it has the text of a search only as a part of something else
	LastRun lastRun
	Next    string // "in 26 d", "running for 3 s", or "overdue by 24 s: the queue is paused"
	Trouble bool   // Next is no good news
	IsOff   bool   // it is stopped or held, so Period will have no run
}

// The ranks of periodic jobs in a list.
const (
	heldRank = iota
	exactRank
	exactStoppedRank
	partialRank
	partialStoppedRank
	ranks
)

func rankOf(p rawqueue.Series, m rawqueue.Match) int {
	switch {
	case m == rawqueue.ExactMatch && !p.Stopped:
		return exactRank
	case m == rawqueue.ExactMatch:
		return exactStoppedRank
	case !p.Stopped:
		return partialRank
	}
	return partialStoppedRank
}

// readSchedules returns a page of the periodic jobs that have the lane and the text of an address.
// Exact matches come first, and among them the held ones. Within each kind of match the stopped
// ones come last.
func (e *explainer) readSchedules(a address, pageSize int) (scheduleList, error) {
	l := scheduleList{Address: a.Home(a.LaneName).WithText(a.Text).OnPage(a.Page), Paused: e.Paused}
	selection, end := a.selection(), (a.Page+1)*pageSize
	var first [ranks][]rawqueue.SeriesName // of each rank, up to the end of the page
	var counts [ranks]int
	held, err := e.heldSchedules(a)
	if err != nil {
		return l, err
	}
	first[heldRank], counts[heldRank] = held, len(held)
	found := len(held)
	for p, err := range selection.SchedulesAndStopped(e.reader) {
		if err != nil {
			return l, err
		}
		if counts[exactRank] == end+maxSchedules {
			l.More.AtLeast = true
			break
		}
		m := selection.MatchSeries(p)
		if m == rawqueue.NoMatch || slices.Contains(held, p.Name) {
			continue
		}
		rank := rankOf(p, m)
		found++
		counts[rank]++
		if len(first[rank]) < end {
			first[rank] = append(first[rank], p.Name)
		}
	}
	l.More.N = max(found-end, 0)
	all := slices.Concat(first[:]...)
	for i := end - pageSize; i < min(end, len(all)); i++ {
		s, err := e.readSchedule(a, all[i])
		if err != nil {
			return l, err
		}
		s.Partial = i >= counts[heldRank]+counts[exactRank]+counts[exactStoppedRank]
		l.List = append(l.List, s)
	}
	return l, nil
}

// heldSchedules returns the held schedules that match an address exactly. It finds them by their
// declarations, because a scan of all schedules may stop before it reaches them.
func (e *explainer) heldSchedules(a address) (held []rawqueue.SeriesName, _ error) {
	if a.LaneName != "" {
		return nil, nil
	}
	declared, err := e.queue.Declarations(e.reader)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if !declared[name].IsHeld(e.now) {
			continue
		}
		p, run, err := e.queue.DueRun(e.reader, name, e.now)
		if err != nil {
			return nil, err
		}
		if p.IsHeld(run, e.now) && a.selection().MatchSeries(p) == rawqueue.ExactMatch {
			held = append(held, name)
		}
	}
	return held, nil
}

// readSchedule reads a periodic job anew, with its declaration. It looks at the run only if its
// period has begun.
func (e *explainer) readSchedule(a address, name rawqueue.SeriesName) (schedule, error) {
	p, run, err := e.queue.DueRun(e.reader, name, e.now)
	if err != nil {
		return schedule{}, err
	}
	p.Value = nil
	s := schedule{Series: p, Link: a.Job(p.Job)}
	if p.Job == "" {
		s.Link = a.Home(name.Lane().Name()).WithText(name.Text()).InAllStates().Link()
	}
	s.LastRun, err = e.lastRun(a, p)
	if err != nil {
		return s, err
	}
	switch {
	case p.Stopped && run.State() == 0:
		s.Next, s.IsOff = "none: the schedule is stopped", true
		return s, nil
	case p.IsHeld(run, e.now):
		s.Next = "none: the schedule is held, because no running process declares it"
		if since := p.Declaration.HeldSince(); !since.IsZero() {
			s.Next += "; the last was seen " + relative(since, e.now)
		}
		s.IsOff, s.Trouble = true, true
		return s, nil
	case run.State() == rawqueue.IsRunning:
		s.Next, s.Trouble, err = e.describeRunning(p, run)
	default:
		s.Next, s.Trouble, err = e.describeWaiting(p, run)
	}
	if p.Stopped {
		s.Next += "; the schedule is stopped, so no run follows"
	}
	return s, err
}

func (e *explainer) describeRunning(
	p rawqueue.Series, run rawqueue.Job,
) (text string, isTrouble bool, _ error) {
	attempt, err := e.attempt(run)
	if err != nil {
		return "", false, err
	}
	if trouble := attempt.Trouble(); trouble != "" {
		return attempt.Word() + ": " + trouble, true, nil
	}
	text = "running"
	if !run.Began().IsZero() {
		text += " for " + words.Age(e.now, run.Began())
	}
	if p.SkipsPeriod(run, e.now) {
		return text + ", so a later period is skipped", true, nil
	}
	return text, false, nil
}

// describeWaiting takes the zero Job for a run that has not been read, or is missing.
func (e *explainer) describeWaiting(
	p rawqueue.Series, run rawqueue.Job,
) (text string, isTrouble bool, err error) {
	if p.Period.After(e.now) {
		if why := e.standstill(); why != "" {
			return relative(p.Period, e.now) + ", but " + why, true, nil
		}
		return relative(p.Period, e.now), false, nil
	}
	why := ""
	if run.State() == rawqueue.IsWaiting {
		why, err = e.holdup(run)
		if err != nil {
			return "", false, err
		}
	} else if e.now.Sub(p.Period) >= dueGrace {
		why = "its job is missing"
	}
	if why == "" {
		return "now", false, nil
	}
	return fmt.Sprintf("overdue by %s: %s", words.Age(e.now, p.Period), why), true, nil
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
