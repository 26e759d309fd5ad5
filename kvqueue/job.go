package kvqueue

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// ErrLeaseLost means that a job is no longer this attempt's: another consumer has it, it waits for
// one, or it is done or cancelled. It is the error of Done, and the cause with which an attempt's
// context ends. Return it from the transaction, so that nothing is written.
var ErrLeaseLost = errors.New("kvqueue: the job's lease is lost")

// ErrCancelled is the cause with which an attempt's context ends when Cancel has removed its job.
var ErrCancelled = errors.New("kvqueue: the job is cancelled")

// Job is one attempt (a try) of a job, as its handler gets it.
type Job[T any] struct {
	ID    string // the same in all attempts, so it suits as an idempotency key
	Value T
	Try   int  // the attempt, from 1; a lost lease or an orderly stop does not raise it
	Last  bool // the job is dead if this attempt fails
	// Period is when the period began for which a job of Repeat runs, in the zone of its schedule.
	// It is zero for other jobs.
	Period time.Time
	// Since is the Period of the schedule's last successful run. So a handler that works on the time
	// from Since to Period also covers the periods that were skipped or have died, and none twice.
	//
	// It is read at each attempt, and equals Period if a later run has succeeded. Before any success
	// it is when the schedule was stored, or the period before if v0.9 has last stored the schedule.
	// It is zero for other jobs.
	Since time.Time

	queue   *queue
	stored  rawqueue.Job // its queue key is the token of the attempt
	success rawqueue.Outcome
	doneIn  atomic.Pointer[kv.Tx] // the last run that has called Done
}

// Done finishes the job when tx commits. So whatever else tx writes happens exactly once. Done
// fails with ErrLeaseLost if the job is no longer this attempt's; it checks a token, and no clock. It
// also finishes a job that tx itself has cancelled, as code that the handler shares with others may.
//
// Once Done was called, only the commit counts. If that has happened, the job is finished even if
// the function returns an error. If not, the attempt has failed even if the function returns nil.
// But if Transact returns nil, a call in one of its earlier runs does not count.
func (j *Job[T]) Done(tx *kv.Tx) error {
	if j.queue == nil {
		return nil // a test has made this Job, to call a function of Work by itself
	}
	j.doneIn.Store(tx)
	_, err := j.queue.settle(tx, j.stored.QueueKey, j.success)
	if !errors.Is(err, ErrLeaseLost) {
		return err
	}
	finished, err := j.queue.store.FinishCancelled(tx, j.stored, j.success)
	if err == nil && !finished {
		return ErrLeaseLost
	}
	return err
}

// Permanent marks an error as not retryable. The job is then dead at once.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanent{err}
}

type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// Snooze returns an error with which a handler asks for the same job again after d. That counts as
// no failed attempt. The run of a periodic job waits only until the next period begins.
func Snooze(d time.Duration) error { return snooze(max(d, 0)) }

type snooze time.Duration

func (s snooze) Error() string { return "kvqueue: snooze for " + time.Duration(s).String() }

// settle ends a try, and reports whether the job is dead now. It fails with ErrLeaseLost if the
// token's job no longer runs there.
func (q *queue) settle(tx *kv.Tx, token string, o rawqueue.Outcome) (dead bool, _ error) {
	o.Lease, o.Remember = q.options.Lease, q.options.Remember
	state, err := q.store.Settle(tx, token, o)
	if err == nil && state == 0 {
		return false, ErrLeaseLost
	}
	return state == rawqueue.IsDead, err
}
