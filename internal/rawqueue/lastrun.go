package rawqueue

import "time"

// A series remembers how its last run has ended, and which periods have had none, because a job
// leaves no record without KeepDone. Only operators need that. A series that v0.8 has stored lacks
// it.

// LastRun is the last run of a series that has begun and ended.
type LastRun struct {
	Outcome string `json:"outcome"`      // the name of a State: done, dead or cancelled
	ID      string `json:"id,omitempty"` // only if the job may still be found
	// Due is its period, or when an operator has asked for it.
	Due time.Time `json:"due"`
	// Began is the start of its last attempt. It is zero if the run was cancelled between two.
	Began  time.Time `json:"began,omitzero"`
	Ended  time.Time `json:"ended"`
	Failed int       `json:"failed,omitempty"` // attempts
	Extra  bool      `json:"extra,omitempty"`  // it was made by RunNow
}

// State returns how the run has ended, or 0 for the zero LastRun.
func (l LastRun) State() State { return StateNamed(l.Outcome) }

// Missed are the last periods that were left out, by an operator or by a hold.
type Missed struct {
	First time.Time `json:"first"`
	// Resumed is the end of the hold. If it is zero, the run of First was cancelled while it waited.
	Resumed time.Time `json:"resumed,omitzero"`
}

// hasBegun reports whether a job is known to have had an attempt.
func (j Job) hasBegun() bool {
	return j.State() != IsWaiting || j.AllFailed()+j.Lost > 0 || j.Error != "" || j.Snoozed
}

// noteEnd records that the run of the series has got to a final state.
func (p *Series) noteEnd(run Job, outcome State, now time.Time) {
	if !run.hasBegun() {
		p.Missed = Missed{First: p.Period.UTC()}
		return
	}
	// A skip is of no interest after a later run. A hold may have cost many, so it is kept.
	if p.Missed.Resumed.IsZero() && p.Period.After(p.Missed.First) {
		p.Missed = Missed{}
	}
	p.Last = LastRun{
		Outcome: outcome.String(),
		Due:     p.Period.UTC().Truncate(time.Millisecond),
		Began:   run.Began().UTC().Truncate(time.Millisecond),
		Ended:   now.UTC().Truncate(time.Millisecond),
		Failed:  run.AllFailed(),
		Extra:   !p.Owed.IsZero() && run.Revivals() == 0,
	}
	if outcome == IsDead || run.Keep > 0 || run.Revivals() > 0 {
		p.Last.ID = run.ID()
	}
}
