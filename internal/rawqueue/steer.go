package rawqueue

import (
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// The methods that take an ID fail with kv.ErrNotFound if no job in a fitting state has it.

func (q Queue) dead(tx *kv.Tx, id string) (j Job, err error) {
	if isID(id) {
		j, err = q.read(tx, deadKey(id))
	}
	if err == nil && j.State() != IsDead {
		err = kv.ErrNotFound
	}
	return j, err
}

// Retry makes a dead job due again, with all its tries, or merges it into a waiting job with its
// key of Coalesce. It then counts as cancelled, and keep is for its record.
func (q Queue) Retry(tx *kv.Tx, id string, keep time.Duration) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	j, err := q.dead(tx, id)
	if err == nil {
		err = q.rekey(tx, &j)
	}
	if err != nil {
		return err
	}
	twin, err := q.mergeCoalesced(tx, j)
	if err != nil {
		return err
	} else if twin.isAlive() {
		j.Error = errorText(mergedInto + twin.ID() + mergedAfter + j.Error)
		q.record(tx, cancelled, j, keep)
		return nil
	} else if twin, err = q.overtake(tx, j); err != nil {
		return err
	}
	j.revive(tx.Now())
	j.Blocked = twin.isAlive()
	j.Since = tx.Now().UnixMilli()
	q.move(tx, j, tx.Now(), reserve) // it takes about the space of the dead job and its mark
	return nil
}

// ended returns a dead job, or the record of a finished one.
func (q Queue) ended(tx *kv.Tx, id string) (Job, error) {
	j, err := q.dead(tx, id)
	if errors.Is(err, kv.ErrNotFound) {
		return existing(q.finished(tx, id))
	}
	return j, err
}

// Delete deletes a dead job, or the record of a finished one.
func (q Queue) Delete(tx *kv.Tx, id string) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	j, err := q.ended(tx, id)
	if err != nil {
		return err
	}
	q.remove(tx, j)
	if j.State().IsFinished() {
		tx.Delete(q.Key(markKey(recordPointers, id)))
	}
	return nil
}

// cancelledFor is how long the notice of a cancelled try stays, for a consumer that is
// reconnecting.
const cancelledFor = time.Minute

// Cancel removes a job that has not finished, and frees its keys. keep is for its record.
func (q Queue) Cancel(tx *kv.Tx, id string, keep time.Duration) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	j, err := existing(q.find(tx, id))
	if err != nil {
		return err
	}
	return q.cancel(tx, j, keep)
}

func (q Queue) cancel(tx *kv.Tx, j Job, keep time.Duration) error {
	q.withdraw(tx, j)
	if j.State() == IsRunning {
		tx.Set(q.Key(Cancelled+j.QueueKey), nil, kv.TTL(cancelledFor), kv.Reserved())
	}
	q.record(tx, cancelled, j, keep)
	return q.end(tx, j, IsCancelled, -1)
}

// RunNow makes a waiting job due.
func (q Queue) RunNow(tx *kv.Tx, id string) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	j, err := q.find(tx, id)
	if err != nil {
		return err
	}
	return q.runNow(tx, j)
}

func (q Queue) runNow(tx *kv.Tx, j Job) error {
	switch {
	case j.State() != IsWaiting:
		return kv.ErrNotFound
	case !DueOf(j.QueueKey).After(tx.Now()):
		return nil // it keeps its position
	case j.Schedule != "":
		if err := q.makeExtra(tx, &j); err != nil {
			return err
		}
	}
	q.move(tx, j, tx.Now(), reserve)
	return nil
}
