package rawqueue

import (
	"slices"
	"time"
)

// Record accounts for the periods of a schedule: each has one run, or lies in a range of Skips. The
// log, the handler, kvctl and the dashboard all read it. account.go decides what goes into it.
//
// v0.9 keeps only Last when it rewrites a schedule. The record then begins anew: see record_v09.go.
type Record struct {
	// Last is the latest run that has begun and ended. The retry of an older one does not count.
	Last LastRun `json:"last,omitzero"`
	// Died is the latest run that has died, until a retry of that run has ended.
	Died LastRun `json:"died,omitzero"`

	// Skips has the latest maxRanges ranges of periods without a run, the oldest first.
	Skips []Skip `json:"skips,omitempty"`
	// OlderSkips counts the ranges that Skips has dropped.
	OlderSkips int `json:"older_skips,omitempty"`
	// Accounted is the time up to which the skipped periods are recorded.
	Accounted time.Time `json:"accounted,omitzero"`

	// Covered is the latest period whose run has succeeded. Before any success it is when the
	// schedule was stored, or else Adopted.
	Covered time.Time `json:"covered,omitzero"`
	// Adopted is the last period before the record, if an earlier release has stored the schedule.
	Adopted time.Time `json:"adopted,omitzero"`
}

// maxRanges limits Record.Skips.
const maxRanges = 100

// Skip is a range of periods that get no run. Both ends are periods, and belong to it.
type Skip struct {
	First  time.Time  `json:"first"`
	Last   time.Time  `json:"last"`
	Reason SkipReason `json:"reason"`
}

// SkipReason says why periods get no run.
type SkipReason string

// The reasons. Their texts are stored.
const (
	SkipOverlap   SkipReason = "overlap"
	SkipRetrying  SkipReason = "retrying"
	SkipLate      SkipReason = "late"
	SkipPaused    SkipReason = "paused"
	SkipHeld      SkipReason = "held"
	SkipCancelled SkipReason = "cancelled"
	SkipStopped   SkipReason = "stopped"
	SkipChanged   SkipReason = "changed"
	SkipMissing   SkipReason = "missing"
)

var skipReasonTexts = map[SkipReason]string{
	SkipOverlap:   "an earlier run was still running",
	SkipRetrying:  "an earlier run was being retried",
	SkipLate:      "an earlier run was still waiting for a consumer",
	SkipPaused:    "the queue was paused",
	SkipHeld:      "no running process declared the schedule",
	SkipCancelled: "cancelled before it began",
	SkipStopped:   "the schedule was stopped",
	SkipChanged:   "the schedule was changed",
	SkipMissing:   "the schedule's job was missing",
}

// Text returns the reason for people. A reason of a later release is returned as it is stored.
func (r SkipReason) Text() string {
	if text, known := skipReasonTexts[r]; known {
		return text
	}
	return string(r)
}

// LastRun describes a run that has begun and ended.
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

// hasBegun reports whether a job is known to have had an attempt.
func (j Job) hasBegun() bool {
	return j.State() != IsWaiting || j.AllFailed()+j.Lost > 0 || j.Error != "" || j.Snoozed
}

// noteEnd records that a run which has begun has got to a final state.
func (p *Series) noteEnd(run Job, outcome State, now time.Time) {
	ended := LastRun{
		Outcome: outcome.String(),
		Due:     run.Period.UTC().Truncate(time.Millisecond),
		Began:   run.Began().UTC().Truncate(time.Millisecond),
		Ended:   now.UTC().Truncate(time.Millisecond),
		Failed:  run.AllFailed(),
		Extra:   !p.Owed.IsZero() && run.Revivals() == 0,
	}
	if outcome == IsDead || run.Keep > 0 || run.Revivals() > 0 {
		ended.ID = run.ID()
	}
	// Only a retry can be older than the run before it. Otherwise the time has stepped back.
	isRetry := run.Revivals() > 0 || !p.Owed.IsZero()
	replaces := func(other LastRun) bool {
		return !isRetry || other.ID == run.ID() || !ended.Due.Before(other.Due)
	}
	if replaces(p.Last) {
		p.Last = ended
	}
	if p.Died.ID == run.ID() {
		p.Died = LastRun{}
	}
	if outcome == IsDead && replaces(p.Died) {
		p.Died = ended
	}
	if outcome == IsDone {
		p.noteSuccess(run.Period)
	}
}

// noteSuccess records that the run of a period has succeeded.
func (r *Record) noteSuccess(period time.Time) { r.Covered = later(r.Covered, period.UTC()) }

// since returns kvqueue.Job.Since for an attempt of a period.
func (p Series) since(period time.Time) time.Time {
	from := p.Covered
	switch {
	case from.IsZero(): // The schedule is gone.
		return period
	case p.next != nil && !period.After(p.Adopted): // No later run has reached back this far.
		from = p.previous(period)
	}
	return earlier(from, period).In(period.Location())
}

// noteSkip adds a range to the record. It extends the latest range if it continues that.
func (p *Series) noteSkip(first, last time.Time, reason SkipReason) {
	skip := Skip{First: p.inZone(first), Last: p.inZone(last), Reason: reason}
	if n := len(p.Skips); n > 0 && p.continues(p.Skips[n-1], skip) {
		p.Skips[n-1].Last = skip.Last
		return
	}
	p.Skips = append(p.Skips, skip)
	slices.SortStableFunc(p.Skips, func(a, b Skip) int { return a.First.Compare(b.First) })
	dropped := max(len(p.Skips)-maxRanges, 0)
	p.Skips = p.Skips[dropped:]
	p.OlderSkips += dropped
}

// continues reports whether a range follows another directly, and for the same reason.
func (p Series) continues(before, skip Skip) bool {
	if p.next == nil || before.Reason != skip.Reason || !p.next(before.Last).Equal(skip.First) {
		return false
	}
	// A run in between may have had its period by an earlier expression.
	isBetween := func(t time.Time) bool { return t.After(before.Last) && t.Before(skip.First) }
	return !slices.ContainsFunc([]time.Time{p.Ended, p.Period, p.Owed}, isBetween)
}

// forgetSkipsAfter takes the periods after a time out of the ranges that match.
func (p *Series) forgetSkipsAfter(t time.Time, matches func(Skip) bool) {
	p.Skips = slices.DeleteFunc(p.Skips, func(s Skip) bool { return matches(s) && s.First.After(t) })
	for i, s := range p.Skips {
		if matches(s) && s.Last.After(t) && p.next != nil {
			p.Skips[i].Last = later(s.First, p.inZone(p.latest(t)))
		}
	}
}

// SkipsFrom returns the ranges that end at or after a time.
func (r Record) SkipsFrom(t time.Time) []Skip {
	return slices.DeleteFunc(slices.Clone(r.Skips), func(s Skip) bool { return s.Last.Before(t) })
}
