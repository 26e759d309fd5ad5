package rawqueue

import (
	"math/rand/v2"
	"time"

	"github.com/hessonite/kv"
)

// A dead job that is retried may have a twin by then: another job with its key, or another
// run of its series. It is then marked as Blocked, and each claim checks whether it may start.

// overtake makes a job the one that its key or its series names. If the twin has to go
// first, it returns that instead.
func (q Queue) overtake(tx *kv.Tx, j Job) (twin Job, _ error) {
	if j.Schedule != "" {
		return q.overtakeRun(tx, j)
	} else if len(j.Coalesce) > 0 {
		others, err := q.coalesced(tx, j.Coalesce, j.ID())
		if err == nil && j.State() == IsDead {
			q.listCoalesced(tx, j.Coalesce, others, j.ID())
		}
		return firstIn(others, IsRunning), err
	} else if len(j.Unique) == 0 {
		return Job{}, nil
	}
	u, err := q.unique(tx, string(j.Unique))
	if err == nil && u.holder != j.ID() && u.ends.IsZero() {
		twin, err = q.find(tx, u.holder)
	}
	if err != nil || twin.isAlive() {
		return twin, err
	}
	tx.Set(u.key, []byte(j.ID()), reserve...)
	return Job{}, nil
}

// overtakeRun puts a job in the place of a run that is not due yet. That run's period is then owed.
func (q Queue) overtakeRun(tx *kv.Tx, j Job) (twin Job, _ error) {
	p, run, err := q.seriesWithRun(tx, j.Schedule)
	if err != nil || p.Job == j.ID() || len(p.qkeys) == 0 {
		return Job{}, err
	} else if run.State() == IsWaiting && p.Period.After(tx.Now()) {
		q.remove(tx, run)
		p.Owed = p.Period
	} else if run.isAlive() {
		return run, nil
	}
	p.Job, p.Period = j.ID(), j.Period
	return Job{}, q.writeSeries(tx, p)
}

// mayStart reports whether a claim may take a waiting job. If not, the job waits a little longer,
// or is gone because its series is held.
func (q Queue) mayStart(tx *kv.Tx, j *Job) (bool, error) {
	if j.Schedule != "" {
		held, err := q.holdBack(tx, *j)
		if err != nil || held {
			return false, err
		}
	}
	if !j.Blocked && len(j.Coalesce) == 0 {
		return true, nil
	}
	twin, err := q.overtake(tx, *j)
	if err != nil || !twin.isAlive() {
		j.Blocked = false
		return err == nil, err
	}
	pause := time.Second + rand.N(4*time.Second)
	j.Blocked = true
	if len(j.Coalesce) > 0 {
		pause += time.Minute // in case somebody deletes the twin by its key; else that wakes it
	} else if twin.State() == IsWaiting {
		pause += min(max(DueOf(twin.QueueKey).Sub(tx.Now()), 0), time.Minute)
	}
	q.move(tx, *j, tx.Now().Add(pause), reserve)
	return false, nil
}
