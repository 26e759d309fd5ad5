package rawqueue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// Verdict says how a try has ended.
type Verdict int

// The verdicts.
const (
	Finished     Verdict = iota
	Failed               // the job waits for its next try
	Fatal                // the try has failed, and the job is dead
	Lost                 // counts against MaxLosses
	Released             // by an orderly stop, or before it began; counts against nothing
	Snoozed              // the job waits for Pause; counts against nothing
	Deferred             // the store is full or overloaded: the job waits for Pause, unchanged
	Incompatible         // no consumer knows a field: the job waits for Pause, and is marked
)

// MaxLosses is how many lost leases in a row kill a job. The job itself may be what ends its hosts.
const MaxLosses = 5

// Outcome is how a try has ended, with the options of its consumer that matter then.
type Outcome struct {
	Verdict
	Error           string
	Pause           time.Duration // before the next try
	Lease, Remember time.Duration
	UnknownFields   []string // of a job that is Incompatible
	// These are for the record of a job that is Finished. There is none if Keep is zero.
	Keep    time.Duration
	Started time.Time
}

// Grows reports whether the outcome makes its job larger. A full store refuses that, and takes
// Deferred instead.
func (o Outcome) Grows() bool {
	return o.Verdict == Failed || o.Verdict == Fatal || o.Verdict == Snoozed ||
		o.Verdict == Incompatible
}

// Settle takes a running job to where its outcome says: away, back to waiting, or to the dead. It
// returns the job's new state, or 0 if no job is at the queue key.
func (q Queue) Settle(tx *kv.Tx, qkey string, o Outcome) (State, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return 0, err
	}
	defer hook.EndWrite(tx)
	j, err := q.read(tx, qkey)
	if err != nil || j.State() != IsRunning {
		return 0, err
	} else if o.Verdict == Finished {
		q.discard(tx, j)
		j.Started = o.Started.UTC()
		q.record(tx, done, j, o.Keep)
		return IsDone, q.end(tx, j, IsDone, o.Remember)
	}
	now := tx.Now()
	due, s := now, reserve
	// A job that comes back without a fault of its own does not queue again behind all others.
	if first := firstDue(j.ID()); j.Failed == 0 && !first.IsZero() && first.Before(now) {
		due = first
	}
	switch o.Verdict {
	case Failed, Fatal:
		j.Lost, j.Snoozed = 0, false // the handler has returned, so it has not ended its process
		due, s = now.Add(o.Pause), ordinary
		j.noteError(o.Error, 1, o.Verdict == Fatal, now)
		tx.Add(q.Key(failures), 1)
		q.markFailing(tx, j)
		q.unmarkIncompatible(tx, &j)
	case Snoozed:
		j.Lost, j.Snoozed = 0, true
		due, s = now.Add(o.Pause), ordinary
		q.unmarkIncompatible(tx, &j)
	case Incompatible:
		due, s = now.Add(o.Pause), ordinary
		q.markIncompatible(tx, &j, o.UnknownFields, o.Pause)
	case Deferred:
		due = now.Add(o.Pause)
	case Lost:
		if j.Lost, j.Snoozed = j.Lost+1, false; j.Lost >= MaxLosses {
			o.Verdict = Fatal
			j.noteError(fmt.Sprintf("its lease was lost %d times", j.Lost), 0, true, now)
		} else if j.Lost > 1 {
			// The jobs of a dead host come back apart. If one of them has ended that process, it is
			// unlikely to take the same others along again.
			due, j.Since = now.Add(rand.N(min(o.Lease, time.Hour)<<(j.Lost-2))), now.UnixMilli()
		}
		tx.Add(q.Key(losses), 1, reserve...)
		tx.Delete(q.OverdueKey(j.QueueKey))
	}
	if o.Verdict == Fatal {
		q.discard(tx, j)
		j.Died, j.Since = now.UTC(), 0
		q.bury(tx, j, s)
		return IsDead, q.end(tx, j, IsDead, o.Remember)
	} else if j.Schedule != "" {
		return IsWaiting, q.rerun(tx, j, o.Verdict, due, s)
	}
	q.move(tx, j, due, s)
	if len(j.Coalesce) > 0 {
		return IsWaiting, q.wakeCoalesced(tx, j, false)
	}
	return IsWaiting, nil
}

// bury stores a job as a dead one, with the mark by which the status tells of its death.
func (q Queue) bury(tx *kv.Tx, j Job, s space) {
	tx.Set(q.Key(deadKey(j.ID())), j.encode(), s...)
	tx.Set(q.Key(markKey(died, j.ID())), nil, append(slices.Clip(s), kv.TTL(DiedFor))...)
}

// FinishCancelled turns a running job that this very transaction has cancelled into one that is
// done. It reports false, and writes nothing, for any other job.
func (q Queue) FinishCancelled(tx *kv.Tx, j Job, o Outcome) (bool, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return false, err
	}
	defer hook.EndWrite(tx)
	notice, err := tx.Lookup(q.Key(Cancelled + j.QueueKey))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return false, err
	}
	if !isOwnWrite(notice) {
		return false, nil
	}
	tx.Delete(q.Key(Cancelled + j.QueueKey)) // or the handler's context would end
	record, err := q.finished(tx, j.ID())
	if err != nil {
		return false, err
	}
	if record.State() != 0 {
		q.remove(tx, record)
		tx.Delete(q.Key(markKey(recordPointers, j.ID())))
	}
	j.Started = o.Started.UTC()
	q.record(tx, done, j, o.Keep)
	if j.Schedule == "" {
		return true, nil
	}
	return true, q.finishCancelledRun(tx, j)
}

// EndsSimply reports whether EndSimply does all that Finished needs for a running job, if it
// leaves no record.
func (j Job) EndsSimply() bool {
	return j.Failed+len(j.Unique)+len(j.Coalesce)+len(j.Schedule)+len(j.UnknownFields) == 0
}

// EndSimply removes a running job without reading it. No other claim has its key.
func (q Queue) EndSimply(ctx context.Context, n *kv.Node, j Job) error {
	if j.Lane() == "" {
		return n.Delete(ctx, q.Key(j.QueueKey))
	}
	return n.Transact(ctx, func(tx *kv.Tx) error { q.remove(tx, j); return nil })
}

// end does what follows from the end of a job, done, dead or cancelled.
func (q Queue) end(tx *kv.Tx, j Job, outcome State, remember time.Duration) error {
	if j.Schedule != "" {
		return q.repeatAfter(tx, j, outcome)
	} else if len(j.Unique) > 0 {
		return q.endUnique(tx, j, remember)
	} else if len(j.Coalesce) > 0 {
		return q.wakeCoalesced(tx, j, true)
	}
	return nil
}
