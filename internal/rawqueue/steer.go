package rawqueue

import (
	"iter"
	"time"

	"github.com/hessonite/kv"
)

// dead returns the dead job with an ID, or kv.ErrNotFound.
func (q Queue) dead(tx *kv.Tx, id string) (j Job, err error) {
	if isID(id) {
		j, err = q.read(tx, deadPlace(id))
	}
	if err == nil && j.State() != IsDead {
		err = kv.ErrNotFound
	}
	return j, err
}

// DeadJobs yields the dead jobs whose IDs sort behind after. An error is the last thing it yields.
func (q Queue) DeadJobs(r kv.Reader, after string) iter.Seq2[Job, error] {
	return func(yield func(Job, error) bool) {
		from := q.Key(Dead + "{" + after[:min(len(after), maxID)])
		if after != "" {
			from = append(from, '}')
		}
		for it, err := range r.Scan(q.Key(Dead), kv.After(from)) {
			if err != nil {
				yield(Job{}, err)
				return
			} else if !yield(JobAt(q.Place(it.Key), it.Value), nil) {
				return
			}
		}
	}
}

// Retry makes a dead job due again, with all its tries.
func (q Queue) Retry(tx *kv.Tx, id string) error {
	j, err := q.dead(tx, id)
	if err != nil {
		return err
	}
	twin, err := q.overtake(tx, j)
	if err != nil {
		return err
	}
	j.Failed, j.Lost, j.Died, j.Behind = 0, 0, time.Time{}, twin.isAlive()
	j.Since = tx.Now().UnixMilli()
	q.move(tx, j, tx.Now(), reserve) // it is smaller without Died
	return nil
}

// Delete deletes a dead job.
func (q Queue) Delete(tx *kv.Tx, id string) error {
	j, err := q.dead(tx, id)
	if err == nil {
		q.remove(tx, j)
	}
	return err
}
