package rawqueue

import (
	"cmp"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// This file begins, changes and stops a series.

// Repeat begins a series that stays for good, or changes it. It also mends it.
func (q Queue) Repeat(
	tx *kv.Tx, name SeriesName, s Schedule, data []byte, keep time.Duration,
) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	p, run, err := q.seriesWithRun(tx, name)
	if err != nil {
		return err
	}
	q.undeclare(tx, &p)
	return q.repeat(tx, p, run, s, data, keep, ordinary)
}

// repeat gives a series a schedule and a value, and a run that fits them. room is for a change.
func (q Queue) repeat(
	tx *kv.Tx, p Series, run Job, s Schedule, data []byte, keep time.Duration, room space,
) error {
	written := ""
	if plain := plainCron(s.Cron); plain != s.Cron {
		written, s.Cron = s.Cron, plain
	}
	samePeriods := p.Schedule == s && !p.Stopped
	if samePeriods && p.hasValue(data) && p.Written == written && p.Keep == keep {
		return q.mend(tx, p, run)
	}
	c, err := s.compile()
	if err != nil {
		return err
	}
	now := tx.Now()
	if err := q.account(tx, &p, run, now); err != nil {
		return err
	}
	keepsPeriod := !p.Period.After(now) // the run is due, or has failed
	if samePeriods || p.reschedule(s, c, run, now) {
		keepsPeriod = true
	}
	p.Written = written
	p.Value, p.Keep = data, keep
	p.calendar, p.space = c, room
	if run.State() == IsRunning {
		return q.writeSeries(tx, p) // its end goes by the new schedule and value
	} else if run.State() == IsWaiting {
		q.discard(tx, run)
		if keepsPeriod {
			return q.begin(tx, p, p.Period)
		}
	}
	return q.beginNext(tx, p)
}

// reschedule gives a series another schedule, or begins a stopped one. It reports whether the
// periods are the same as before, at other instants.
func (p *Series) reschedule(s Schedule, c calendar, run Job, now time.Time) (samePeriods bool) {
	change, byDate := p.changeByDate(s)
	hasOtherPeriods := !byDate && p.Schedule != s
	isExtra := run.isAlive() && !p.Owed.IsZero() // or the retry of a dead run
	samePeriods = byDate && change.sameDays && !p.Stopped
	if !samePeriods {
		p.forgetSkipsAfter(now, func(Skip) bool { return true })
		if p.Stopped || p.Owed.After(now) {
			p.Owed = time.Time{}
		}
	}
	if p.Stopped {
		if byDate {
			p.restoreStoppedRun(now)
		}
		p.accountForRestart(now)
	}
	if byDate {
		p.moveByDate(change, c, now)
	} else {
		p.dropJumped()
		if p.Zone != s.Zone {
			p.forgetLocalTimes()
		}
	}
	p.Schedule, p.calendar = s, c
	p.Stopped = false
	p.Accounted = now.UTC()
	if p.Covered.IsZero() {
		p.Covered = now.UTC()
	}
	if hasOtherPeriods {
		p.accountForChange(run.State() == IsRunning && !isExtra, now)
	}
	if isExtra && p.Owed.IsZero() {
		p.Owed = p.inZone(p.takeNext(now))
	}
	return samePeriods
}

// StopRepeating ends a series, or fails with kv.ErrNotFound. A run that has begun goes on to its
// end.
func (q Queue) StopRepeating(tx *kv.Tx, name SeriesName) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	p, run, err := q.seriesWithRun(tx, name)
	if err != nil || p.Stopped {
		return cmp.Or(err, kv.ErrNotFound)
	}
	if err := q.account(tx, &p, run, tx.Now()); err != nil {
		return err
	}
	// Only its error tells a run that was dead, and is retried, from one that has not begun.
	if run.State() == IsWaiting && run.Failed+run.Lost == 0 && run.Error == "" {
		q.withdraw(tx, run)
		p.Job = ""
	} else if run.State() == 0 {
		p.Job = ""
	}
	p.accountForStop(p.Job == "" && run.isAlive(), tx.Now())
	p.Stopped, p.Value = true, nil
	q.undeclare(tx, &p)
	return q.writeSeries(tx, p)
}
