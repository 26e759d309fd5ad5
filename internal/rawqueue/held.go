package rawqueue

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
)

// This file holds a series that its program no longer declares, and resumes it. Package periodic
// has the rules. The run of such a series waits as usual, but a claim removes it unless a process
// has vouched for its period. The series then has no run, and owes that period.

// DeclarationKey returns the key of the declaration of a series. One in a lane has none.
func (q Queue) DeclarationKey(name SeriesName) []byte { return q.Key(declarations + string(name)) }

// IsHeld is Declaration.IsHeld at the time of a reader's node. A Reader of the user's has no time,
// so the last sign of a process counts however old it is.
func IsHeld(r kv.Reader, d periodic.Declaration) bool {
	ours, isOurs := r.(hook.Reader[door])
	if !isOurs {
		return d.IsHeld(d.Seen)
	}
	return d.IsHeld(hook.DoorOf(ours).Node().Now())
}

func (q Queue) declaration(r kv.Reader, name SeriesName) (periodic.Declaration, error) {
	if name.Lane() != "" {
		return periodic.Declaration{}, nil
	}
	return periodic.Read(r, q.DeclarationKey(name))
}

// Dropped returns the declarations that are dropped. A scan of all series does not read those.
func (q Queue) Dropped(r kv.Reader) (map[SeriesName]periodic.Declaration, error) {
	dropped := map[SeriesName]periodic.Declaration{}
	for it, err := range r.Scan(q.Key(declarations)) {
		if err != nil {
			return nil, err
		}
		d := periodic.Decode(it.Value)
		if d.IsDropped() {
			dropped[SeriesName(q.QueueKey(it.Key)[len(declarations):])] = d
		}
	}
	return dropped, nil
}

// HeldFor is how long the status tells of a series that is held.
const HeldFor = 24 * time.Hour

// LatelyHeld returns the series that have been held within HeldFor, by their names. It leaves the
// processes that still declare one the time to say so.
func (q Queue) LatelyHeld(r kv.Reader, now time.Time) ([]Series, error) {
	dropped, err := q.Dropped(r)
	if err != nil {
		return nil, err
	}
	var held []Series
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		d := dropped[name]
		age := now.Sub(d.HeldSince())
		if !d.IsHeld(now) || age < 2*periodic.CheckEvery || age > HeldFor {
			continue
		}
		p, err := q.series(r, name)
		if err != nil {
			return nil, err
		}
		if !p.Stopped { // v0.8 stops a series without deleting its declaration
			held = append(held, p)
		}
	}
	return held, nil
}

// leaveOutHeld takes the runs of held series out of the figures of a queue without a consumer. Only
// a claim removes such a run, so a queue that a release has removed with its worker would seem
// unserved for good. It looks no further than the first other job, and ignores the lanes.
func (f *figures) leaveOutHeld(dropped map[SeriesName]periodic.Declaration) {
	if f.err != nil || f.Consumers > 0 || len(dropped) == 0 {
		return
	}
	f.OldestDue = 0
	for _, line := range TimeOrdered {
		f.each(line, func(it kv.Item) bool {
			j := JobAt(f.q.QueueKey(it.Key), it.Value)
			d := dropped[j.Schedule]
			if !d.IsHeld(f.now) || d.Allows(j.Period, f.now) || j.HasMoved() {
				f.noteWaiting(j.QueueKey)
				return false
			}
			if j.Due().After(f.now) {
				f.Scheduled = max(f.Scheduled-1, 0)
			} else {
				f.Due = max(f.Due-1, 0)
			}
			return true
		}, kv.Limit(sample))
	}
}

// Declare is Repeat for a schedule of a program's start. If that ends a hold, it returns the periods
// that are left out.
func (q Queue) Declare(
	tx *kv.Tx, start *periodic.Start, name SeriesName, s Schedule, data []byte, keep time.Duration,
) (Missed, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return Missed{}, err
	}
	defer hook.EndWrite(tx)
	p, run, err := q.seriesWithRun(tx, name)
	if err != nil {
		return Missed{}, err
	}
	err = start.Declare(tx, q.DeclarationKey(name), p.Stopped)
	if err != nil {
		return Missed{}, err
	}
	missed := q.resume(tx, &p, &run)
	return missed, q.repeat(tx, p, run, s, data, keep)
}

// undeclare deletes the declaration of a series, so that no start drops it.
func (q Queue) undeclare(tx *kv.Tx, p Series) {
	if p.Declaration.Program != "" {
		tx.Delete(q.DeclarationKey(p.Name))
	}
}

// resume ends the hold of a series. After a rollback it gives up the periods that have begun
// meanwhile, and returns them. The caller then puts the next run, and writes the series.
func (q Queue) resume(tx *kv.Tx, p *Series, run *Job) Missed {
	d, now := p.Declaration, tx.Now()
	p.Declaration = periodic.Declaration{}
	if p.Stopped || !d.IsRollback(now) {
		return Missed{}
	}
	var first time.Time
	if run.State() == 0 {
		first = p.Owed
	} else if p.canHold(*run) { // no consumer has come to refuse it
		first = p.Period
	}
	if first.IsZero() || first.After(now) || d.Allows(first, now) {
		return Missed{}
	}
	if run.State() != 0 {
		q.withdraw(tx, *run)
		*run = Job{}
	}
	p.Job, p.Owed = "", time.Time{}
	p.Missed = Missed{First: first.UTC(), Resumed: now.UTC()}
	return p.Missed
}

// canHold reports whether a job is a run that a hold keeps from starting. One that has begun goes on
// to its end, and so does one that an operator has asked for.
func (p Series) canHold(j Job) bool {
	return p.Job == j.ID() && p.Owed.IsZero() && j.State() == IsWaiting && !j.hasBegun()
}

// IsHeld reports whether the series starts no run unless a process declares it. It takes the results
// of DueRun.
func (p Series) IsHeld(run Job, now time.Time) bool {
	hasOther := run.State() != 0 && !p.canHold(run)
	return !p.Stopped && !hasOther && p.holdsPeriod(p.Period, now)
}

func (p Series) holdsPeriod(period, now time.Time) bool {
	return p.Declaration.IsHeld(now) && !p.Declaration.Allows(period, now)
}

// holdBack removes a due run for which nobody has vouched, and reports whether it has.
func (q Queue) holdBack(tx *kv.Tx, j Job) (bool, error) {
	d, err := q.declaration(tx, j.Schedule)
	if err != nil || d.Allows(j.Period, tx.Now()) {
		return false, err
	}
	p, err := q.series(tx, j.Schedule)
	if err != nil || p.Stopped || !p.canHold(j) {
		return false, err
	}
	d.Refuse(tx.Now())
	d.Write(tx, q.DeclarationKey(p.Name))
	q.withdraw(tx, j)
	return true, q.owe(tx, p, p.Period)
}

// owe leaves a held series without a run.
func (q Queue) owe(tx *kv.Tx, p Series, period time.Time) error {
	p.Job = ""
	p.Period, p.Owed = p.inZone(period), period
	return q.writeSeries(tx, p)
}

// Vouch lets the next periods of a series run although it is dropped, because this process declares
// it. It reports whether the series is dropped. If not, it has only read one key.
func (q Queue) Vouch(ctx context.Context, n *kv.Node, name SeriesName) (bool, error) {
	d, err := q.declaration(n.Reader(ctx), name)
	if err != nil || !d.IsDropped() {
		return false, err
	}
	return true, n.Transact(ctx, func(tx *kv.Tx) error {
		p, err := q.series(tx, name)
		if err != nil || !p.isActive() || !p.Declaration.IsDropped() {
			return err
		}
		if p.Declaration.Vouch(tx.Now(), p.next) {
			p.Declaration.Write(tx, q.DeclarationKey(name))
		}
		if p.Job != "" {
			return nil
		}
		return q.beginNext(tx, p)
	})
}

// Leave takes back what Vouch has promised, because this process stops.
func (q Queue) Leave(ctx context.Context, n *kv.Node, name SeriesName) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		d, err := q.declaration(tx, name)
		if err != nil || !d.IsDropped() {
			return err
		}
		d.Leave(tx.Now())
		d.Write(tx, q.DeclarationKey(name))
		return nil
	})
}
