package rawqueue

import (
	"slices"
	"time"
)

// This file decides which period of a series comes next. A series remembers the periods that have
// run, so none runs twice, whatever a clock shows and however the data of its time zone changes.

// span is a range of periods, with both ends. Periods are stored with the UTC offset that their
// zone had when they were planned, so they also tell their local time.
type span struct {
	First time.Time `json:"first,omitzero"`
	Last  time.Time `json:"last"`
}

// maxSpans limits Series.Ran. A new span begins whenever periods are left out.
const maxSpans = 6

// smallStep is how far the time may step back before a series runs the periods that it has left
// out. After a smaller step it just waits.
const smallStep = time.Minute

// after returns the first period after t that has neither run nor been cancelled.
func (p Series) after(t time.Time) time.Time {
	closed := slices.Clip(p.Ran)
	for _, s := range p.Skips {
		if s.Reason == SkipCancelled {
			closed = append(closed, span{s.First, s.Last})
		}
	}
	for {
		next := p.next(t)
		i := slices.IndexFunc(closed, func(s span) bool { return p.contains(s, next) })
		if i < 0 {
			return next
		}
		t = p.latestReading(closed[i].Last)
	}
}

// contains reports whether a span has a period, also if it was planned with other data of the zone.
func (c calendar) contains(s span, period time.Time) bool {
	return !period.Before(s.First) && !period.After(c.latestReading(s.Last))
}

// upcoming returns the period that follows both now and the last run. The present clock may be the
// wrong one, so only healing takes a series back before its last run.
func (p Series) upcoming(now time.Time) time.Time { return p.after(later(now, p.Ended)) }

// isAhead reports whether a clock has planned the run that was well ahead of the present one.
func (p Series) isAhead(now time.Time) bool {
	if p.Latest.IsZero() { // a release before v0.6 has stored the series
		return p.Period.Sub(p.after(now)) > smallStep
	}
	return p.Latest.Sub(now) > smallStep
}

// noteRun records that a period has had its run.
func (p *Series) noteRun(period time.Time) {
	p.Ended = period
	p.close(span{period, period})
}

// close adds to the periods that must not run again.
func (p *Series) close(periods span) {
	all := append(slices.Clone(p.Ran), periods)
	slices.SortStableFunc(all, func(a, b span) int { return a.First.Compare(b.First) })
	p.Ran = all[:1]
	for _, s := range all[1:] {
		last := &p.Ran[len(p.Ran)-1]
		if p.next != nil && p.next(p.latestReading(last.Last)).Before(s.First) {
			p.Ran = append(p.Ran, s)
		} else {
			last.Last = later(last.Last, s.Last)
		}
	}
	if len(p.Ran) <= maxSpans {
		return
	}
	// Close the shortest gap, because the one that a wrong clock has made is long. The gaps next
	// to these periods, and those of Jumped, stay open: the series may be about to need them.
	shortest, gap := 0, func(i int) time.Duration { return p.Ran[i].First.Sub(p.Ran[i-1].Last) }
	for i := 1; i < len(p.Ran); i++ {
		isNear := !periods.Last.Before(p.Ran[i-1].First) && !periods.Last.After(p.Ran[i].Last)
		isJumped := !p.Jumped.First.IsZero() && p.Ran[i].First.After(p.Jumped.First)
		if !isNear && !isJumped && (shortest == 0 || gap(i) < gap(shortest)) {
			shortest = i
		}
	}
	shortest = max(shortest, 1)
	p.Ran[shortest-1].Last = p.Ran[shortest].Last
	p.Ran = slices.Delete(p.Ran, shortest, shortest+1)
}

// nextJumped returns the first period of Series.Jumped that has not run, or the zero time.
func (p Series) nextJumped() time.Time {
	if p.Jumped.First.IsZero() {
		return time.Time{}
	}
	next := p.upcoming(p.Jumped.First)
	if next.After(p.Jumped.Last) {
		return time.Time{}
	}
	return next
}

// takeNext returns the period of the next run: one that is owed, one that a change of the schedule
// has jumped over, or else the upcoming one.
func (p *Series) takeNext(now time.Time) time.Time {
	next := p.nextJumped()
	if next.IsZero() {
		next, p.Jumped = p.upcoming(now), span{}
	}
	if !p.Owed.IsZero() {
		next, p.Owed = earlier(p.Owed, next), time.Time{}
	}
	return next
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
