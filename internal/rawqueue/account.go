package rawqueue

import (
	"slices"
	"time"

	"github.com/hessonite/kv"
)

// This file finds the periods that get no run, and why. Nothing happens when such a period begins.
// Instead, each step that ends an attempt, plans a run after a break, or changes the schedule first
// accounts for the time since Record.Accounted.

// account records the periods up to a time that have had no run and will get none. run is the
// present run of the series, or the zero Job.
func (q Queue) account(tx *kv.Tx, p *Series, run Job, until time.Time) error {
	if !p.isActive() {
		return nil
	}
	if !run.isAlive() {
		p.accountWithoutRun(until)
		return nil
	}
	if p.firstUnaccounted().After(until) {
		return nil
	}
	pause, err := q.lastPause(tx)
	if err != nil {
		return err
	}
	waitEnded := until
	if began := run.Began(); !began.IsZero() {
		waitEnded = earlier(began, until)
	}
	p.skipUntil(earlier(pause.First, waitEnded), SkipLate)
	p.skipUntil(earlier(pause.Last, waitEnded), SkipPaused)
	if run.hasBeenPutOff() {
		// A backoff ends when the next period begins. Any longer wait was for a consumer.
		p.skipUntil(waitEnded.Add(-promptStart), SkipLate)
		p.skipUntil(waitEnded, SkipRetrying)
	}
	p.skipUntil(waitEnded, SkipLate)
	p.skipUntil(until, SkipOverlap)
	return nil
}

// promptStart is how soon a due job starts unless consumers are missing or busy.
const promptStart = time.Minute

// hasBeenPutOff reports whether an attempt of a job has failed or snoozed.
func (j Job) hasBeenPutOff() bool { return j.AllFailed() > 0 || j.Snoozed }

// accountWithoutRun is account for a series that is held, or whose run somebody has deleted.
func (p *Series) accountWithoutRun(until time.Time) {
	if p.Job == "" && !p.Owed.IsZero() {
		p.skipUntil(until, SkipHeld)
		return
	}
	if p.Job != "" && p.Owed.IsZero() {
		p.skipIfDue(p.Period, until, SkipMissing)
	}
	p.skipUntil(until, SkipMissing)
}

// firstUnaccounted returns the first period that has no run yet, and is in no range of the record.
func (p Series) firstUnaccounted() time.Time {
	from := later(p.Accounted, p.Owed)
	if p.Job != "" {
		from = later(from, p.Period)
	}
	return p.upcoming(from)
}

// skipUntil records the unaccounted periods up to a time.
func (p *Series) skipUntil(until time.Time, reason SkipReason) {
	first := p.firstUnaccounted()
	if first.After(until) {
		return
	}
	p.noteSkip(first, p.latest(until), reason)
	p.Accounted = until.UTC()
}

// skipIfDue records a period whose run is gone, if it has begun by now and has not run before.
func (p *Series) skipIfDue(period, now time.Time, reason SkipReason) {
	if period.IsZero() || period.After(now) || p.hasRun(period) {
		return
	}
	p.noteSkip(period, period, reason)
	p.Accounted = later(p.Accounted, period.UTC())
}

// accountAtEnd is account for a run whose last attempt has ended. A retry waits until the next
// period at most, so it often begins just after that period. It was not running then, so the
// period still gets its own run.
func (q Queue) accountAtEnd(tx *kv.Tx, p *Series, run Job) error {
	began := run.Began()
	if p.isActive() && p.Owed.IsZero() && run.hasBeenPutOff() && p.nextJumped().IsZero() &&
		!p.firstUnaccounted().After(began) {
		owed := p.latest(began)
		if err := q.account(tx, p, run, owed.Add(-1)); err != nil {
			return err
		}
		p.Owed = owed
	}
	return q.account(tx, p, run, tx.Now())
}

// accountForStop records the due periods that the stop of a series leaves without a run.
func (p *Series) accountForStop(hasLostRun bool, now time.Time) {
	if !p.Owed.IsZero() {
		p.skipIfDue(p.Owed, now, SkipStopped)
	} else if hasLostRun {
		p.skipIfDue(p.Period, now, SkipStopped)
	}
}

// accountForRestart records the periods that have passed while a series was stopped.
func (p *Series) accountForRestart(now time.Time) {
	if p.next != nil {
		p.skipUntil(now, SkipStopped)
	}
}

// dropJumped records the periods of Series.Jumped that have not run yet, and gives them up.
func (p *Series) dropJumped() {
	jumped := p.Jumped
	p.Jumped = span{}
	if jumped.First.IsZero() || p.next == nil {
		return
	}
	// After several changes, periods that are recorded already may lie in between.
	last := later(jumped.First, later(p.Period, p.Owed))
	for first := p.upcoming(last); !first.After(jumped.Last); first = p.upcoming(last) {
		last = first
		for next := p.next(last); !next.After(jumped.Last) && next.Equal(p.upcoming(last)); {
			last, next = next, p.next(next)
		}
		p.noteSkip(first, last, SkipChanged)
	}
}

// accountForChange records the coming periods of a new calendar that a run by the old one has
// already covered. A move to the west puts such a run into the future.
func (p *Series) accountForChange(hasRun bool, now time.Time) {
	covered := p.Ended
	if hasRun {
		covered = p.Period
	}
	if first := p.next(now); !first.After(covered) && !p.isAhead(now) {
		p.noteSkip(first, p.latest(covered), SkipChanged)
	}
}

// reopen takes the periods from a time on out of the record, because the time has stepped back and
// they will run after all. Cancelled periods stay cancelled.
func (p *Series) reopen(from time.Time) {
	p.forgetSkipsAfter(from.Add(-1), func(s Skip) bool { return s.Reason != SkipCancelled })
	p.Accounted = from.UTC()
}

// hasRun reports whether a period is one that must not run again.
func (p Series) hasRun(period time.Time) bool {
	return slices.ContainsFunc(p.Ran, func(s span) bool { return p.contains(s, period) })
}

// SkipsSince reads the ranges of a series' record that end at or after a time.
func (q Queue) SkipsSince(r kv.Reader, name SeriesName, t time.Time) ([]Skip, error) {
	p, err := q.series(r, name)
	return p.SkipsFrom(t), err
}
