//go:build heavy

package cronsim

import (
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/rawqueue"
)

// fate is what has become of a period.
type fate string

const (
	open    fate = "open"
	ended   fate = "ended" // its run is done, dead, or cancelled after an attempt
	skipped fate = "skipped"
)

// period is one that has begun, or an extra run.
type period struct {
	// instants are when it began, and then where changes of the schedule have moved it.
	instants []time.Time
	fate     fate
	// isOptional says that the period may have neither a run nor a range.
	isOptional bool
	// isExtra says that an operator has asked for the run, which no range has to explain.
	isExtra bool
	// isJumped says that a change has put the period into the past.
	isJumped bool
}

func (p *period) instant() time.Time { return p.instants[len(p.instants)-1] }

func (p *period) isAt(t time.Time) bool { return slices.ContainsFunc(p.instants, t.Equal) }

// ledger is the model: the periods that have begun, and what has become of each.
type ledger struct {
	calendar calendar
	upTo     time.Time
	periods  []*period
	// bySlot has the periods since the last change that has not kept their dates.
	bySlot map[slot]*period
	// excused are slots whose old time had passed at a change, without having been periods then.
	excused map[slot]bool
	// known are the ranges of the record when it was last read.
	known []rawqueue.Skip
}

func newLedger(c calendar, now time.Time) *ledger {
	return &ledger{calendar: c, upTo: now, bySlot: map[slot]*period{}, excused: map[slot]bool{}}
}

// advance adds the periods that have begun by now.
func (l *ledger) advance(now time.Time) {
	for _, s := range l.calendar.slots(l.upTo, now) {
		l.begin(s)
	}
	l.upTo = now
}

// begin adds the period of a slot, unless that slot has begun before.
func (l *ledger) begin(s slot) {
	if l.bySlot[s] != nil {
		return
	}
	l.bySlot[s] = &period{instants: []time.Time{l.calendar.instant(s)}, fate: open,
		isOptional: l.excused[s]}
	l.periods = append(l.periods, l.bySlot[s])
}

// change follows a change of the schedule.
func (l *ledger) change(to calendar) {
	from := l.calendar
	l.calendar = to
	isDaily := len(from.hours) == 1 && len(to.hours) == 1
	isSameTime := from.minute == to.minute && slices.Equal(from.hours, to.hours)
	isOnlyZone := isSameTime && from.days == to.days
	hasSameDays := from.days == to.days && from.isInterval == to.isInterval
	for _, p := range l.periods {
		// An earlier change has put the period off. Other periods replace it, like any to come.
		if (!hasSameDays || !isDaily && !isOnlyZone) && p.instant().After(l.upTo) {
			p.isOptional = true
		}
	}
	if !isDaily && !isOnlyZone {
		clear(l.bySlot)
		clear(l.excused)
		return
	}
	for _, p := range l.periods {
		if p.fate != open {
			continue
		}
		instants := []time.Time{p.instant()}
		if p.isExtra { // The retry of a dead run moves only from when it is the schedule's run.
			instants = p.instants
		}
		for _, t := range instants {
			if s, is := from.slotAt(t); is {
				p.instants = append(p.instants, to.instant(s))
			}
		}
	}
	for _, s := range to.slots(l.upTo.Add(-2*day), l.upTo.Add(2*day)) {
		hadPassed, hasPassed := !from.instant(s).After(l.upTo), !to.instant(s).After(l.upTo)
		if hadPassed && !hasPassed {
			l.excused[s] = true
		} else if !hadPassed && hasPassed {
			// A period of an earlier expression may be the later one of that date.
			l.excused[s] = l.excused[s] || slices.ContainsFunc(l.periods, func(p *period) bool {
				isUnmoved := len(p.instants) == 1 && p.fate == open && !p.isJumped && !p.isExtra
				return isUnmoved && !p.instant().Before(to.instant(s))
			})
			l.begin(s)
			l.bySlot[s].isJumped = true
		}
	}
}

// at returns the period of a run. It prefers an open one, and returns nil if there is none at all.
func (l *ledger) at(t time.Time) *period {
	var found *period
	for _, p := range l.periods {
		if p.isAt(t) && (found == nil || found.fate != open) {
			found = p
		}
	}
	return found
}

// read takes the skipped periods from the stored record, and returns those that are new to it.
func (l *ledger) read(stored rawqueue.Series) (map[*period]rawqueue.SkipReason, error) {
	found := map[*period]rawqueue.SkipReason{}
	for _, p := range l.periods {
		// A change may have moved the period of a run into an earlier range.
		hasRun := stored.Job != "" && p.isAt(stored.Period) || !stored.Stopped && p.isAt(stored.Owed)
		hasMoved := len(p.instants) > 1
		for _, skip := range stored.Skips {
			if !contains(skip, p.instant()) || p.isExtra || l.isOldNews(skip, p.instant()) {
				continue
			}
			if (p.fate == ended || hasRun) && !hasMoved && !p.isJumped {
				return nil, fmt.Errorf("the period %v has a run, and lies in %v", p.instants, skip)
			}
			if p.fate == open && !hasRun {
				p.fate, found[p] = skipped, skip.Reason
			}
		}
	}
	for _, skip := range stored.Skips {
		for _, end := range []time.Time{skip.First, skip.Last} {
			// A cancelled period may be the new instant of a date that has begun before.
			if skip.Reason != rawqueue.SkipCancelled && !end.After(l.upTo) && l.at(end) == nil {
				return nil, fmt.Errorf("no period began at the end %v of %v", end, skip)
			}
		}
	}
	l.known = stored.Skips
	return found, nil
}

func contains(skip rawqueue.Skip, t time.Time) bool {
	return !t.Before(skip.First) && !t.After(skip.Last)
}

// isOldNews reports whether a range has had a time at the last reading. A change may put a new period
// at that time, of which the range says nothing. Only cancelled ranges speak of periods to come.
func (l *ledger) isOldNews(skip rawqueue.Skip, t time.Time) bool {
	hadTime := func(old rawqueue.Skip) bool {
		return old.Reason == skip.Reason && old.First.Equal(skip.First) && contains(old, t)
	}
	return skip.Reason != rawqueue.SkipCancelled && slices.ContainsFunc(l.known, hadTime)
}

// checkAllAccounted fails if a period has had neither a run nor a range.
func (l *ledger) checkAllAccounted() error {
	for _, p := range l.periods {
		if p.fate == open && !p.isOptional && !p.instant().After(l.upTo) {
			return fmt.Errorf("the period %v has had no run, and lies in no range", p.instants)
		}
	}
	return nil
}
