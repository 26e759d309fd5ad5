package rawqueue

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// The key of Coalesce lists the jobs that have it: usually one, or one that runs and one more. A
// claim lets a job wait Blocked while another of them runs, and the end of that try wakes it.

// coalesced returns the jobs with a key that wait or run, except one.
func (q Queue) coalesced(tx *kv.Tx, key []byte, except string) (jobs []Job, _ error) {
	list, err := tx.Get(q.Key(coalescing + string(key)))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	}
	for id := range strings.FieldsSeq(string(list)) {
		if id == except {
			continue
		} else if j, err := q.findWaiting(tx, id); err != nil {
			return nil, err
		} else if j.isAlive() {
			jobs = append(jobs, j)
		}
	}
	return jobs, err
}

// listCoalesced writes the list of a key.
func (q Queue) listCoalesced(tx *kv.Tx, key []byte, jobs []Job, more ...string) {
	for _, j := range jobs {
		more = append(more, j.ID())
	}
	k := q.Key(coalescing + string(key))
	if len(more) == 0 {
		tx.Delete(k)
	} else {
		tx.Set(k, []byte(strings.Join(more, " ")), reserve...)
	}
}

// firstIn returns the first job in a state, or the zero Job.
func firstIn(jobs []Job, s State) Job {
	if i := slices.IndexFunc(jobs, func(j Job) bool { return j.State() == s }); i >= 0 {
		return jobs[i]
	}
	return Job{}
}

// joinCoalesced lists a new job, or returns the ID of the waiting job that stands for it. The
// transaction has then read that job, so it commits before the job starts.
//
// That job is due no later than the new one would have been, except in the pause after a failure.
// Otherwise a burst of puts would use up its tries.
func (q Queue) joinCoalesced(
	tx *kv.Tx, key []byte, id string, due time.Time,
) (holder string, _ error) {
	jobs, err := q.coalesced(tx, key, "")
	if err != nil {
		return "", err
	}
	twins := standingFor(laneOfID(id), jobs)
	if firstIn(twins, IsWaiting).State() == 0 {
		q.listCoalesced(tx, key, jobs, id)
		return "", nil
	}
	for _, j := range twins {
		if j.State() == IsWaiting && (j.Failed+j.Lost == 0 || j.Snoozed) {
			q.hasten(tx, j, later(due, tx.Now()), ordinary)
			return j.ID(), nil
		}
	}
	return firstIn(twins, IsWaiting).ID(), nil
}

// hasten makes a waiting job due by a time. One that waits for a running twin stays where it is.
func (q Queue) hasten(tx *kv.Tx, j Job, due time.Time, s space) {
	if !j.Blocked && !isDue(j.QueueKey, due) {
		q.move(tx, j, due, s)
	}
}

// mergeCoalesced lets a waiting job with the same key stand for a dead one that is retried. It
// returns the zero Job if none waits. Every claim of such a job reads all that have its key, so
// they must stay few.
func (q Queue) mergeCoalesced(tx *kv.Tx, j Job) (twin Job, _ error) {
	if len(j.Coalesce) == 0 {
		return twin, nil
	}
	twin, err := q.waitingTwin(tx, j)
	if twin.State() != 0 {
		q.remove(tx, j)
		q.hasten(tx, twin, tx.Now(), reserve)
	}
	return twin, err
}

// waitingTwin returns the zero Job if no job waits that could stand for j.
func (q Queue) waitingTwin(tx *kv.Tx, j Job) (Job, error) {
	others, err := q.coalesced(tx, j.Coalesce, j.ID())
	return firstIn(standingFor(j.Lane(), others), IsWaiting), err
}

// wakeCoalesced makes the jobs due that wait for a try of j. If j has ended, it leaves the list.
func (q Queue) wakeCoalesced(tx *kv.Tx, j Job, ended bool) error {
	others, err := q.coalesced(tx, j.Coalesce, j.ID())
	if err != nil {
		return err
	}
	for _, other := range others {
		if other.State() == IsWaiting && other.Blocked {
			other.Blocked = false
			q.move(tx, other, tx.Now(), reserve)
		}
	}
	if ended {
		q.listCoalesced(tx, j.Coalesce, others)
	}
	return nil
}
