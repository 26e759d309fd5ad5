package rawqueue

import (
	"time"

	"github.com/hessonite/kv"
)

// The methods that take an ID fail with kv.ErrNotFound if no job in a fitting state has it.

func (q Queue) dead(tx *kv.Tx, id string) (j Job, err error) {
	if isID(id) {
		j, err = q.read(tx, deadPlace(id))
	}
	if err == nil && j.State() != IsDead {
		err = kv.ErrNotFound
	}
	return j, err
}

// Retry makes a dead job due again, with all its tries, or merges it into a waiting job with its
// key of Coalesce.
func (q Queue) Retry(tx *kv.Tx, id string) error {
	j, err := q.dead(tx, id)
	if err != nil {
		return err
	}
	twin, err := q.mergeCoalesced(tx, j)
	if err != nil || twin.isAlive() {
		return err
	} else if twin, err = q.overtake(tx, j); err != nil {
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

// cancelledFor is how long the notice of a cancelled try stays, for a consumer that is
// reconnecting.
const cancelledFor = time.Minute

// Cancel removes a job in any state, and frees its keys.
func (q Queue) Cancel(tx *kv.Tx, id string) error {
	j, err := q.Get(tx, id)
	if err != nil {
		return err
	}
	if q.discard(tx, j); j.State() == IsRunning {
		tx.Set(q.Key(Cancelled+j.Place), nil, kv.TTL(cancelledFor), kv.Reserved())
	} else if j.State() == IsWaiting && j.Lane() != "" {
		q.ring(tx, j.Lane(), reserve) // the lane may not need its turn any more
	}
	return q.end(tx, j, -1)
}

// RunNow makes a waiting job due.
func (q Queue) RunNow(tx *kv.Tx, id string) error {
	j, err := q.Get(tx, id)
	switch {
	case err != nil:
		return err
	case j.State() != IsWaiting:
		return kv.ErrNotFound
	case !DueOf(j.Place).After(tx.Now()):
		return nil // it keeps its place
	case j.Schedule != "":
		if err := q.makeExtra(tx, &j); err != nil {
			return err
		}
	}
	q.move(tx, j, tx.Now(), reserve)
	return nil
}

// Pause makes consumers take no more jobs, or go on.
func (q Queue) Pause(tx *kv.Tx, paused bool) {
	if paused {
		tx.Set(q.Key(Paused), nil, reserve...)
	} else {
		tx.Delete(q.Key(Paused))
	}
}
