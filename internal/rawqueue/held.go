package rawqueue

import (
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/internal/survey"
)

// This file holds a series that no running process declares. Package periodic has the rules. The
// run of such a series waits as usual, but a claim removes it unless a process has vouched for its
// period. The series then has no run, and owes that period.

// DeclarationKey returns the key of the declaration of a series. One in a lane has none.
func (q Queue) DeclarationKey(name SeriesName) []byte { return q.Key(declarations + string(name)) }

// inForce returns a declaration as it counts on a reader's node. It needs a voucher wherever no
// process of v0.9 can be running.
func inForce(r kv.Reader, d periodic.Declaration) periodic.Declaration {
	ours, isOurs := r.(hook.Reader[door])
	if !isOurs {
		return d
	}
	n := hook.DoorOf(ours).Node()
	if hook.Has(n, feature.VouchedSchedules) || isLoneHost(n) {
		d.Enforce(n.Now())
	}
	return d
}

// isLoneHost reports whether a node is that of a host without peers, or is attached to one. No
// process of v0.9 can reach such a host.
func isLoneHost(n *kv.Node) bool {
	return hook.HostOf(n).MayRun != nil || n.View().Nodes[hook.NodeOf(n).ID()].Addr == survey.LoneAddr
}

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
	d, err := periodic.Read(r, q.DeclarationKey(name))
	return inForce(r, d), err
}

// Declarations returns those of the schedules of Periodic. A scan of all series does not read them.
func (q Queue) Declarations(r kv.Reader) (map[SeriesName]periodic.Declaration, error) {
	all := map[SeriesName]periodic.Declaration{}
	for it, err := range r.Scan(q.Key(declarations)) {
		if err != nil {
			return nil, err
		}
		d := inForce(r, periodic.Decode(it.Value))
		if d.Exists() {
			all[SeriesName(q.QueueKey(it.Key)[len(declarations):])] = d
		}
	}
	return all, nil
}

// HeldFor is how long the status tells of a series that is held.
const HeldFor = 24 * time.Hour

// latelyHeld returns the series that have been held within HeldFor, by their names. It leaves the
// processes that still declare one the time to say so, or to take it over.
func (f *figures) latelyHeld(all map[SeriesName]periodic.Declaration) []Series {
	var held []Series
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := all[name]
		age := f.now.Sub(d.HeldSince())
		if f.err != nil || !d.IsHeld(f.now) || age < 3*periodic.CheckEvery || age > HeldFor {
			continue
		}
		var p Series
		p, f.err = f.q.series(f.n.Reader(f.ctx), name)
		if !p.Stopped { // v0.8 has stopped series without deleting their declarations
			held = append(held, p)
		}
	}
	return held
}

// leaveOutHeld takes the runs of held series out of the figures of a queue without a consumer. Only
// a claim removes such a run, so a queue that a release has removed with its worker would seem
// unserved for good. It looks no further than the first other job, and ignores the lanes.
func (f *figures) leaveOutHeld(all map[SeriesName]periodic.Declaration) {
	if f.err != nil || f.Consumers > 0 || len(all) == 0 {
		return
	}
	f.OldestDue = 0
	for _, line := range TimeOrdered {
		f.each(line, func(it kv.Item) bool {
			j := JobAt(f.q.QueueKey(it.Key), it.Value)
			if !all[j.Schedule].IsHeld(f.now) || j.HasMoved() {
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

// undeclare deletes the declaration of a series, which then needs no voucher.
func (q Queue) undeclare(tx *kv.Tx, p *Series) {
	if p.Declaration.Exists() {
		tx.Delete(q.DeclarationKey(p.Name))
	}
	p.Declaration = periodic.Declaration{}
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
	return !p.Stopped && !hasOther && p.Declaration.IsHeld(now)
}

// holdBack removes a due run for which nobody has vouched, and reports whether it has. Otherwise it
// notes that the run begins.
func (q Queue) holdBack(tx *kv.Tx, j Job) (bool, error) {
	if j.hasBegun() {
		return false, nil
	}
	d, err := q.declaration(tx, j.Schedule)
	if err != nil || !d.NeedsVoucher() {
		return false, err
	}
	if d.Allows(j.Period, tx.Now()) {
		d.Ran = periodic.Run{Period: j.Period.UTC(), Began: tx.Now().UTC()}
		d.Write(tx, q.DeclarationKey(j.Schedule))
		return false, nil
	}
	p, err := q.series(tx, j.Schedule)
	if err != nil || p.Stopped || !p.canHold(j) {
		return false, err
	}
	d.Refuse(tx.Now())
	d.Write(tx, q.DeclarationKey(p.Name))
	q.withdraw(tx, j)
	p.Job, p.Owed = "", p.Period
	return true, q.writeSeries(tx, p)
}
