package rawqueue

import (
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// This file reads what explains a job to an operator: why it waits, since when it runs, and which
// other job stands for it.

// Intake is what decides whether a queue starts jobs at all.
type Intake struct {
	Paused    bool
	Consumers int
}

// Intake costs the same however long the queue is.
func (q Queue) Intake(ctx context.Context, n *kv.Node) (Intake, error) {
	f := q.newFigures(ctx, n)
	f.count(&f.Consumers, Consumers)
	f.readCounters()
	return Intake{f.Paused, f.Consumers}, f.err
}

// Began returns when a running job was claimed. It is zero for other jobs, and for those of a
// consumer of v0.7.
func (j Job) Began() time.Time {
	if j.State() != IsRunning {
		return time.Time{}
	}
	return ClaimOf(j.QueueKey).began()
}

// WaitsAgain reports whether a waiting job has another due time than the one it was put with.
func (j Job) WaitsAgain() bool {
	return j.Due().After(firstDue(j.ID())) && !isFirstWait(j.QueueKey)
}

// Attempt is what the store tells of the consumer of a running job.
type Attempt struct {
	IsOverdue   bool // the consumer has marked it so
	IsAbandoned bool // the consumer has no lease any more
	// Silent is how long ago the consumer has renewed its lease, if that is too long ago.
	Silent time.Duration
}

// Attempts returns those of the running jobs among some, by their IDs.
func (q Queue) Attempts(r kv.Reader, now time.Time, jobs ...Job) (map[string]Attempt, error) {
	var ids []string
	var keys [][]byte
	for _, j := range jobs {
		if j.State() == IsRunning {
			ids = append(ids, j.ID())
			keys = append(keys, q.OverdueKey(j.QueueKey),
				q.Key(Consumers+ClaimOf(j.QueueKey).Consumer))
		}
	}
	if keys == nil {
		return nil, nil
	}
	items, err := r.GetMany(keys)
	if err != nil {
		return nil, err
	}
	attempts := map[string]Attempt{}
	for i, id := range ids {
		mark, lease := items[2*i], items[2*i+1]
		a := Attempt{IsOverdue: mark.Exists(), IsAbandoned: !lease.Exists()}
		// A consumer renews its lease after a third of it.
		ttl, renewed := leaseIn(lease)
		if lease.Exists() && now.Sub(renewed) > ttl/2 {
			a.Silent = now.Sub(renewed)
		}
		attempts[id] = a
	}
	return attempts, nil
}

// Usage reads what the consumers are doing.
func (q Queue) Usage(ctx context.Context, n *kv.Node) (Usage, error) {
	f := q.newFigures(ctx, n)
	u := f.readUsage(nil)
	return u, f.err
}

// Room says whether the consumers could start a job of some lane.
type Room struct {
	Workers, Free int
	InLane        int           // running jobs
	IsLaneFull    bool          // by the PerLane of each consumer
	Silent        time.Duration // how long ago the last of them has renewed its lease
}

// RoomFor returns the zero Room if there are more consumers than it has read.
func (u Usage) RoomFor(l Lane) Room {
	if len(u.renewed) == 0 || len(u.renewed) >= sample {
		return Room{}
	}
	room := Room{InLane: u.ofLane[l], IsLaneFull: l != "", Silent: math.MaxInt64}
	for id, renewed := range u.renewed {
		c := CapacityOf(id)
		room.Workers += c.Workers
		room.Free += max(c.Workers-u.ofConsumer[id], 0)
		room.IsLaneFull = room.IsLaneFull && c.PerLane > 0 && room.InLane >= c.PerLane
		room.Silent = min(room.Silent, renewed)
	}
	return room
}

// DueRun returns a series. Unless that goes on and its period is still to come, DueRun also returns
// the run, if one waits or runs.
func (q Queue) DueRun(r kv.Reader, name SeriesName, now time.Time) (p Series, run Job, err error) {
	for range 2 { // the run may end between the two reads
		p, err = q.series(r, name)
		if err != nil || p.Job == "" || (p.Period.After(now) && !p.Stopped) {
			return p, Job{}, err
		}
		run, err = q.Find(r, p.Job)
		if err != nil || run.isAlive() {
			return p, run, err
		}
	}
	return p, Job{}, nil
}

// Exists reports whether the series is stored, also if it is stopped.
func (p Series) Exists() bool { return len(p.qkeys) > 0 && p.Schedule != Schedule{} }

// SkipsPeriod reports whether a further period has begun since the attempt of a running run has.
func (p Series) SkipsPeriod(run Job, now time.Time) bool {
	return p.isActive() && p.Owed.IsZero() && !p.next(later(p.Period, run.Began())).After(now)
}

// WaitingTwin returns the ID of the job into which Retry would merge a dead one, or "".
func (q Queue) WaitingTwin(ctx context.Context, n *kv.Node, j Job) (id string, _ error) {
	if len(j.Coalesce) == 0 || j.State() != IsDead {
		return "", nil
	}
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		twin, err := q.waitingTwin(tx, j)
		id = twin.ID()
		return err
	})
	return id, err
}

// The error of a job that Retry has merged begins with these, around the ID of its twin.
const mergedInto, mergedAfter = "merged into the job ", ", after: "

// MergedInto returns the ID of the job into which Retry has merged this one, or "".
func (j Job) MergedInto() string {
	rest, merged := strings.CutPrefix(j.Error, mergedInto)
	id, _, _ := strings.Cut(rest, mergedAfter)
	if !merged || j.State() != IsCancelled || !isID(id) {
		return ""
	}
	return id
}

// Find is Get, but returns the zero Job if there is none.
func (q Queue) Find(r kv.Reader, id string) (Job, error) {
	j, err := q.Get(r, id)
	if errors.Is(err, kv.ErrNotFound) {
		return Job{}, nil
	}
	return j, err
}
