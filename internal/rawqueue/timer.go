package rawqueue

import (
	"errors"
	"time"

	"github.com/hessonite/kv"
)

// A timer is a job that was put for a later time, and has had no attempt. Until that time comes, it
// is data like a record, so a rewind may bring it back or cancel it.

// The causes for which Restore leaves a timer out.
var (
	ErrFellDue   = errors.New("the job has fallen due meanwhile")
	ErrAttempted = errors.New("the job has been run ahead of its time")
	ErrKeyTaken  = errors.New("another job has its key of Unique or Coalesce")
)

// IsTimer reports whether a job still waits for the time for which it was put, or for an earlier
// one. The runs of schedules are no timers.
func (j Job) IsTimer() bool {
	if j.State() != IsWaiting || j.Unknown || j.Schedule != "" || hasMark(j.ID(), markPrompt) {
		return false
	}
	return !j.hasHadAttempt()
}

// IsAhead reports whether a job is a timer whose time has not come yet. The time in the ID counts
// too, because a job that a full store or a twin puts off bears no other trace of that.
func (j Job) IsAhead(now time.Time) bool {
	return j.IsTimer() && j.Due().After(now) && firstDue(j.ID()).After(now)
}

// HasMoved reports whether a job runs, is dead, or waits for another time than it was put for.
func (j Job) HasMoved() bool { return j.State() != IsWaiting || !isFirstWait(j.QueueKey) }

func (j Job) hasHadAttempt() bool {
	return j.AllFailed()+j.Lost+j.Retries > 0 || j.Snoozed || j.State() == IsDone
}

// CancelTimer is Cancel for a job of which IsAhead holds.
func (s Selection) CancelTimer(tx *kv.Tx, id string, keep time.Duration) error {
	j, err := s.only(s.q.findWaiting(tx, id))
	if err != nil {
		return err
	}
	if !j.IsAhead(tx.Now()) {
		return kv.ErrNotFound
	}
	return s.q.cancel(tx, j, keep)
}

// Restore puts a timer of a lane back as a backup has it, with its ID and its key of Unique or
// Coalesce. It reports false if the queue still has the job. If it fails, it has written nothing.
func (q Queue) Restore(tx *kv.Tx, j Job) (restored bool, _ error) {
	id := j.ID()
	// Each move of the job to the waiting ones writes this key. So a peek at the running ones is
	// enough, where a scan would conflict with every claim in the lane.
	if _, err := q.locateInLane(tx, j.Lane(), id); err != nil {
		return false, err
	}
	present, err := q.lookIn(tx.Peek(), tx, id)
	if err != nil || present.State() != 0 {
		return false, err
	}
	if !j.IsAhead(tx.Now()) {
		return false, ErrFellDue
	}
	record, err := q.finished(tx, id)
	if err != nil {
		return false, err
	}
	if record.hasHadAttempt() {
		return false, ErrAttempted
	}
	if err := q.rekey(tx, &j); err != nil {
		return false, err
	}
	if err := q.retakeKey(tx, j); err != nil {
		return false, err
	}
	if record.State() != 0 { // Get would go on calling the job cancelled
		q.remove(tx, record)
		tx.Delete(q.Key(markKey(recordPointers, id)))
	}
	q.wait(tx, id, j.Entry, j.Due(), ordinary)
	return true, nil
}

// retakeKey gives a timer its key of Unique or Coalesce back, if it has one. A job that has ended
// does not keep the key, because the rewind undoes what that job has written.
func (q Queue) retakeKey(tx *kv.Tx, j Job) error {
	if len(j.Coalesce) > 0 {
		others, err := q.coalesced(tx, j.Coalesce, j.ID())
		if err != nil {
			return err
		}
		if firstIn(others, IsWaiting).State() != 0 {
			return ErrKeyTaken
		}
		q.listCoalesced(tx, j.Coalesce, others, j.ID())
		return nil
	}
	if len(j.Unique) == 0 {
		return nil
	}
	u, err := q.unique(tx, string(j.Unique))
	if err != nil {
		return err
	}
	hasEnded := !u.ends.IsZero()
	if hasEnded && u.holder == j.ID() { // Cancel would have freed the key
		return ErrAttempted
	}
	if !hasEnded && u.holder != "" {
		alive, err := q.holderLives(tx, u.holder)
		if err != nil {
			return err
		}
		if alive {
			return ErrKeyTaken
		}
	}
	tx.Set(u.key, []byte(j.ID()))
	return nil
}
