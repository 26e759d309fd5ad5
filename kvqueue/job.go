package kvqueue

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
)

// ErrLeaseLost means that a job is no longer this try's: another consumer has it, it waits for one,
// or it is done already. It is the error of Done, and the cause with which a try's context ends.
// Return it from the transaction, so that nothing is written.
var ErrLeaseLost = errors.New("kvqueue: the job's lease is lost")

// Job is one try of a job.
type Job[T any] struct {
	ID    string // the same in all tries, so it suits as an idempotency key
	Value T
	Try   int  // from 1; a lost lease or an orderly stop does not raise it
	Last  bool // the job is dead if this try fails
	// Period is when the period began for which a job of Repeat runs. It is zero for other jobs.
	Period time.Time

	queue *queue
	token string // the name of its running key
	done  atomic.Bool
}

// Done finishes the job when tx commits. So whatever else tx writes happens exactly once. Done
// fails with ErrLeaseLost if the job is no longer this try's; it checks a token, and no clock.
//
// Once Done was called, only the commit counts. If that has happened, the job is finished even if
// the function returns an error. If not, the try has failed even if the function returns nil.
func (j *Job[T]) Done(tx *kv.Tx) error {
	if j.queue == nil {
		return nil // a test has made this Job, to call a function of Work by itself
	}
	j.done.Store(true)
	return j.queue.settle(tx, j.token, outcome{verdict: finished})
}

// Permanent wraps an error that another try would not mend. The job is then dead at once.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanent{err}
}

type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// verdict says how a try has ended.
type verdict int

const (
	finished verdict = iota
	failed           // counts against Options.Tries
	hopeless         // kills the job
	lost             // counts against maxLosses
	released         // by an orderly stop, or before it began; counts against nothing
)

type outcome struct {
	verdict
	err error
}

const maxErrorSize = 2 << 10

// settle takes a running job to where its outcome says: away, back to waiting, or to the dead.
func (q *queue) settle(tx *kv.Tx, token string, o outcome) error {
	key, id, now := q.keys.key(running, token), idOf(token), time.Now()
	raw, err := tx.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return ErrLeaseLost
	} else if err != nil {
		return err
	}
	e, _ := decodeEntry(raw)
	if o.err != nil {
		text := o.err.Error()
		e.Error = strings.ToValidUTF8(text[:min(len(text), maxErrorSize)], "?")
	}
	due, dies := now, false
	if e.Failed == 0 {
		due = q.firstDue(id, now)
	}
	switch o.verdict {
	case finished:
		if err := q.end(tx, id, e); err != nil {
			return err
		}
		tx.Delete(key)
		return nil
	case failed, hopeless:
		e.Failed++
		if dies = o.verdict == hopeless || e.Failed >= q.options.Tries; !dies {
			due = now.Add(q.options.Backoff(e.Failed))
		}
		tx.Add(q.keys.key(failures, ""), 1)
	case lost:
		if e.Lost++; e.Lost >= maxLosses {
			dies, e.Error = true, fmt.Sprintf("its lease was lost %d times", e.Lost)
		} else if e.Lost > 1 {
			// One of the lost jobs may end its hosts. They come back apart, or all would die.
			due = now.Add(rand.N(min(q.options.Lease, time.Hour) << e.Lost))
		}
		tx.Add(q.keys.key(losses, ""), 1)
	}
	if tx.Delete(key); !dies {
		q.wait(tx, id, e, due)
		return nil
	}
	e.Died = now.UTC()
	tx.Set(q.keys.dead(id), e.encode())
	return q.end(tx, id, e)
}

// firstDue returns when a job was first due. A job that comes back without a fault of its own
// waits with that time, so it does not queue again behind all others.
func (q *queue) firstDue(id string, now time.Time) time.Time {
	var millis int64
	if _, err := fmt.Sscanf(id, "%11x", &millis); err != nil || millis > now.UnixMilli() {
		return now
	}
	return time.UnixMilli(millis)
}

func (q *queue) wait(tx *kv.Tx, id string, e entry, due time.Time) {
	tx.Set(q.keys.key(waiting, waitingName(due, id)), e.encode())
}

// end does what follows from the end of a job, done or dead.
func (q *queue) end(tx *kv.Tx, id string, e entry) error {
	if e.Schedule != "" {
		return q.repeatAfter(tx, id, e)
	} else if len(e.Unique) == 0 {
		return nil
	}
	key := q.keys.key(uniques, string(e.Unique))
	switch holder, err := tx.Get(key); {
	case err != nil && !errors.Is(err, kv.ErrNotFound):
		return err
	case string(holder) != id: // the job was dead and retried, and another has the key now
	case q.options.Remember < 0:
		tx.Delete(key)
	default:
		tx.Set(key, holder, kv.TTL(q.options.Remember))
	}
	return nil
}
