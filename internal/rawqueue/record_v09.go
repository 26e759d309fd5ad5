package rawqueue

import "time"

// This file begins the Record of a schedule that an earlier release has stored, and writes the part
// of it that v0.9 obeys.

// notesOfV09 are the fields that a schedule of v0.9 has in place of Record.Skips.
type notesOfV09 struct {
	// v0.9 gives no run to the periods from SkipFirst to SkipLast. They are written at any feature
	// level, because a standalone node can always return to v0.9.
	SkipFirst time.Time `json:"skipped,omitzero"`
	SkipLast  time.Time `json:"skip,omitzero"`
	// Missed is only read. It has the periods from First until a hold was Resumed. Without Resumed,
	// the run of First was cancelled.
	Missed struct {
		First   time.Time `json:"first"`
		Resumed time.Time `json:"resumed"`
	} `json:"missed,omitzero"`
}

// readNotesOfV09 turns those notes into ranges of the record, unless it has some.
func (p *Series) readNotesOfV09() {
	old := p.notesOfV09
	p.notesOfV09 = notesOfV09{}
	if len(p.Skips) > 0 {
		return
	}
	first := old.SkipFirst
	if first.IsZero() {
		first = old.SkipLast
	} else if p.next != nil {
		first = earlier(p.next(first.Add(-1)), old.SkipLast)
	}
	switch missed := old.Missed; {
	case missed.First.IsZero():
	case missed.Resumed.IsZero():
		// A run that was cancelled before it was due is in the other fields.
		if !missed.First.After(p.Ended) && !missed.First.Equal(old.SkipLast) {
			p.noteSkip(missed.First, missed.First, SkipCancelled)
		}
	case p.next != nil:
		p.noteSkip(missed.First, later(missed.First, p.latest(missed.Resumed)), SkipHeld)
	}
	if !first.IsZero() {
		p.noteSkip(first, old.SkipLast, SkipCancelled)
	}
}

// writeNotesForV09 tells v0.9 of the cancelled periods that are still to come.
func (p *Series) writeNotesForV09(now time.Time) {
	for _, s := range p.SkipsFrom(now) {
		if s.Reason != SkipCancelled {
			continue
		}
		if p.SkipFirst.IsZero() {
			p.SkipFirst = s.First
		}
		p.SkipLast = s.Last
	}
}

// adopt takes the periods before the present run for covered, if the schedule has no record.
func (p *Series) adopt() {
	period := later(p.Period, p.Owed)
	if !p.Covered.IsZero() || p.next == nil || period.IsZero() {
		return
	}
	p.Adopted = p.previous(period)
	if !p.Ended.After(period) {
		p.Adopted = later(p.Adopted, p.Ended.UTC())
	}
	p.Covered = p.Adopted
	p.Accounted = p.Adopted
}
