package rawqueue

import (
	"time"

	"github.com/hessonite/kv"
)

// This file takes a series from one run to the next.

// newRunID returns an ID for the run of a period.
func (p Series) newRunID(period, now time.Time) string {
	marks := ""
	if l := p.Name.Lane(); p.Cron != "" || l != "" {
		marks = markNew + l.inID()
	}
	return newID(period, now, 0, marks)
}

// begin puts the run of a period, and writes the series.
func (q Queue) begin(tx *kv.Tx, p Series, period time.Time) error {
	p.Job, p.Period = p.newRunID(period, tx.Now()), p.inZone(period)
	run := Entry{History{Schedule: p.Name, Period: p.Period}, p.Value}
	run.keepFor(p.Keep, tx.Now())
	q.wait(tx, p.Job, run, period, p.space)
	return q.writeSeries(tx, p)
}

// mend gives a series a run if it has none, and shortens a backoff that lasts beyond the next
// period.
func (q Queue) mend(tx *kv.Tx, p Series, run Job) error {
	if !p.isActive() || run.State() == IsRunning {
		return nil
	}
	if p.Job == "" && !p.Owed.IsZero() && p.Declaration.IsHeld(tx.Now()) {
		return nil
	}
	if run.State() == 0 {
		p.accountWithoutRun(tx.Now())
		return q.beginNext(tx, p)
	}
	if p.hasStrayed() && isFirstWait(run.QueueKey) && run.Failed == 0 {
		q.discard(tx, run)
		return q.begin(tx, p, p.Period)
	}
	if next := p.upcoming(later(tx.Now(), p.Period)); dueText(DueOf(run.QueueKey)) > dueText(next) {
		q.move(tx, run, next, reserve)
	}
	return nil
}

// rerun makes a run wait for another try, but not beyond the next period: a longer backoff would
// make the job later than no retry at all. If Repeat has changed the value meanwhile, a new run
// takes the period.
func (q Queue) rerun(tx *kv.Tx, run Job, verdict Verdict, due time.Time, s space) error {
	p, err := q.series(tx, run.Schedule)
	if err != nil {
		return err
	}
	if p.Job != run.ID() || !p.isActive() {
		q.move(tx, run, due, s)
		return nil
	}
	accounted := p.Accounted
	if verdict != Lost { // Nobody knows for how long a lost attempt has run.
		if err := q.account(tx, &p, run, tx.Now()); err != nil {
			return err
		}
	}
	if !p.hasValue(run.Data) {
		q.discard(tx, run)
		return q.begin(tx, p, p.Period)
	}
	q.move(tx, run, earlier(due, p.upcoming(later(tx.Now(), p.Period))), s)
	if p.Accounted.Equal(accounted) {
		return nil
	}
	return q.writeSeries(tx, p)
}

// repeatAfter records the end of a run, and puts the next one.
func (q Queue) repeatAfter(tx *kv.Tx, run Job, outcome State) error {
	p, err := q.series(tx, run.Schedule)
	if err != nil || p.Job != run.ID() {
		return err
	}
	now := tx.Now()
	isRegular := p.Owed.IsZero() // neither an extra run, nor the retry of a dead one
	if run.hasBegun() {
		p.noteEnd(run, outcome, now)
	} else if isRegular {
		p.noteSkip(p.Period, p.Period, SkipCancelled)
	}
	if outcome == IsCancelled {
		err = q.account(tx, &p, run, now)
	} else {
		err = q.accountAtEnd(tx, &p, run)
	}
	if err != nil {
		return err
	}
	// A period that is cancelled ahead of its time comes again if the schedule changes.
	if isRegular && (run.hasBegun() || !p.Period.After(now)) {
		p.noteRun(p.Period)
	}
	p.Job = ""
	if !p.isActive() {
		return q.writeSeries(tx, p)
	}
	return q.beginNext(tx, p)
}

// finishCancelledRun records the success of a run that its own transaction has cancelled.
func (q Queue) finishCancelledRun(tx *kv.Tx, run Job) error {
	p, err := q.series(tx, run.Schedule)
	if err != nil || !p.Exists() {
		return err
	}
	if p.Last.State() == IsCancelled && p.Last.Began.Equal(run.Began().Truncate(time.Millisecond)) {
		p.Last.Outcome = IsDone.String()
	}
	p.noteSuccess(run.Period)
	return q.writeSeries(tx, p)
}

// beginNext puts the next run.
func (q Queue) beginNext(tx *kv.Tx, p Series) error {
	next := p.takeNext(tx.Now())
	return q.begin(tx, p, next)
}

// Coverage is what a claim learns about a run from its series.
type Coverage struct {
	Since time.Time // see kvqueue.Job
	// Following is the first period that the attempt can find skipped, and that no earlier attempt
	// has. It is zero if the series has no further periods.
	Following time.Time
}

// cover gives a waiting run its Coverage, and its period in the zone of its schedule.
func (q Queue) cover(tx *kv.Tx, run *Job) error {
	p, err := q.series(tx, run.Schedule)
	if err != nil {
		return err
	}
	// If a change has moved the period during an attempt, the run keeps its instant and its date.
	if p.Job != run.ID() || p.Period.Equal(run.Period) {
		run.Period = p.inZone(run.Period)
	}
	run.Coverage.Since = p.since(run.Period)
	switch {
	case !p.isActive():
	case run.hasBegun():
		run.Coverage.Following = p.firstUnaccounted()
	default:
		run.Coverage.Following = p.next(later(run.Period, p.Owed))
	}
	return nil
}

// makeExtra turns a run whose period has not begun into an extra one, and owes that period.
func (q Queue) makeExtra(tx *kv.Tx, run *Job) error {
	p, err := q.series(tx, run.Schedule)
	if err != nil || p.Job != run.ID() || !p.Period.After(tx.Now()) {
		return err
	}
	run.Period = tx.Now().UTC()
	p.Owed, p.Period = p.Period, run.Period
	return q.writeSeries(tx, p)
}
