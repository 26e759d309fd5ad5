package rawqueue

import (
	"errors"
	"slices"
	"strings"

	"github.com/hessonite/kv"
)

// The key of Coalesce lists the jobs that have it: usually one, or one that runs and one more. A
// claim lets a job wait Behind while another of them runs, and the end of that try wakes it.

// coalesced returns the jobs with a key that wait or run, except one.
func (q Queue) coalesced(tx *kv.Tx, key []byte, except string) (jobs []Job, _ error) {
	list, err := tx.Get(q.Key(coalescing + string(key)))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	}
	for id := range strings.FieldsSeq(string(list)) {
		if id == except {
			continue
		} else if j, err := q.find(tx, id); err != nil {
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
	if k := q.Key(coalescing + string(key)); len(more) == 0 {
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
func (q Queue) joinCoalesced(tx *kv.Tx, key []byte, id string) (holder string, _ error) {
	jobs, err := q.coalesced(tx, key, "")
	if waits := firstIn(jobs, IsWaiting); err != nil || waits.State() != 0 {
		return waits.ID(), err
	}
	q.listCoalesced(tx, key, jobs, id)
	return "", nil
}

// wakeCoalesced makes the jobs due that wait for a try of j. If j has ended, it leaves the list.
func (q Queue) wakeCoalesced(tx *kv.Tx, j Job, ended bool) error {
	others, err := q.coalesced(tx, j.Coalesce, j.ID())
	if err != nil {
		return err
	}
	for _, other := range others {
		if other.State() == IsWaiting && other.Behind {
			other.Behind = false
			q.move(tx, other, tx.Now(), reserve)
		}
	}
	if ended {
		q.listCoalesced(tx, j.Coalesce, others)
	}
	return nil
}
