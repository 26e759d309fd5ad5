package rawqueue

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
)

// This file decides what becomes of a held run when a start declares its schedule again. Nothing
// tells a rollback of a renaming from the return of another program. So if the period may have run
// under a new name, the run is neither repeated nor dropped: a person decides.

// Resumed says what has become of a held run. It is zero if there was none.
type Resumed struct {
	Period time.Time // of the held run
	// NewName is the schedule because of which the run is a dead letter. If it is empty, the run is
	// due.
	NewName SeriesName
	// Skips has the later periods of the hold, which get no run.
	Skips []Skip
}

// holdIfRenamed holds a due run without a voucher that no consumer has come to refuse, if its period
// may have run under a new name. It returns the run that is left. Any other such run just goes on
// waiting, so that a restart does not make its schedule look like the new name of another.
func (q Queue) holdIfRenamed(tx *kv.Tx, p *Series, run Job, declared map[string]bool) (Job, error) {
	now := tx.Now()
	isDue := run.State() != 0 && p.canHold(run) && !p.Period.After(now)
	if !p.isActive() || !isDue || p.Declaration.Allows(p.Period, now) {
		return run, nil
	}
	newName, err := q.findNewName(tx, *p, declared)
	if err != nil || newName == "" {
		return run, err
	}
	q.withdraw(tx, run)
	p.Job, p.Owed = "", p.Period
	return Job{}, nil
}

// resume ends the hold of a series, if it has a held run. The caller then writes the declaration,
// and puts the next run. data is the value that the process declares.
func (q Queue) resume(
	tx *kv.Tx, p *Series, data []byte, declared map[string]bool,
) (Resumed, error) {
	now := tx.Now()
	hasHeldRun := p.Job == "" && !p.Owed.IsZero() && !p.Owed.After(now)
	if !p.isActive() || !hasHeldRun {
		return Resumed{}, nil
	}
	newName, err := q.findNewName(tx, *p, declared)
	if err != nil {
		return Resumed{}, err
	}
	resumed := Resumed{Period: p.Owed, NewName: newName}
	unaccounted := p.firstUnaccounted()
	p.accountWithoutRun(now)
	resumed.Skips = p.SkipsFrom(unaccounted)
	p.Declaration.Since, p.Declaration.Replaced = now.UTC(), false
	if newName != "" {
		q.deadLetter(tx, p, data, newName)
	}
	return resumed, nil
}

// findNewName returns a schedule that may be a held one under a new name, and has run meanwhile.
// That is one of Periodic which the process does not declare, and which was first stored or resumed
// since the last period in which the held one ran. It returns "" if there is none.
func (q Queue) findNewName(r kv.Reader, held Series, declared map[string]bool) (SeriesName, error) {
	all, err := q.Declarations(r)
	if err != nil {
		return "", err
	}
	last := held.lastRun()
	// The new name may have an earlier hour, so the hold counts from the last voucher.
	heldFrom := later(held.Owed, held.Period)
	if !held.Declaration.Until.IsZero() {
		heldFrom = held.Declaration.HeldSince()
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		isNewer := last.Began.IsZero() || all[name].Since.After(last.Period)
		if !isNewer || declared[string(q.DeclarationKey(name))] {
			continue
		}
		other, err := q.series(r, name)
		if err != nil {
			return "", err
		}
		ran := other.lastRun()
		if ran.Began.Before(heldFrom) {
			continue
		}
		// A late run for an earlier period does not count against a run that is still waiting.
		if held.Job == "" || held.followsPreviousPeriod(ran.Period) {
			return name, nil
		}
	}
	return "", nil
}

// followsPreviousPeriod reports whether a time is after the period before that of the series' run.
func (p Series) followsPreviousPeriod(t time.Time) bool {
	return !p.next(t.Add(-time.Nanosecond)).Before(p.Period)
}

// lastRun returns the last run of a series. Its Began is zero if there was none. Before the first
// run with a voucher, it uses what the series has recorded for operators.
func (p Series) lastRun() periodic.Run {
	if p.Declaration.Ran.Began.IsZero() {
		return periodic.Run{Period: p.Last.Due, Began: p.Last.Began}
	}
	return p.Declaration.Ran
}

// deadLetter makes the held run of a series a dead job, which Retry can run.
func (q Queue) deadLetter(tx *kv.Tx, p *Series, data []byte, newName SeriesName) {
	now := tx.Now()
	p.Declaration.Ran = p.lastRun() // The dead job replaces p.Last.
	p.Period, p.Owed = p.inZone(p.Owed), time.Time{}
	run := Job{QueueKey: deadKey(p.newRunID(p.Period, now))}
	run.Entry = Entry{History{Schedule: p.Name, Period: p.Period, Died: now.UTC()}, data}
	run.noteError(fmt.Sprintf("not run: no process declared the schedule when it was due, and the "+
		"schedule %.100q has run meanwhile. If that is this job under a new name, delete this run. "+
		"Otherwise retry it", newName.Text()), 0, true, now)
	q.bury(tx, run, reserve)
	p.noteEnd(run, IsDead, now)
	p.noteRun(p.Period)
}
