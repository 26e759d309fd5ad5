package kvqueue

import (
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// State says what a job is doing.
type State int

// The states of a job. One that is done or cancelled is gone, unless Options.KeepDone keeps it.
const (
	Waiting   = State(rawqueue.IsWaiting) // for a worker, for its time, or for its next attempt
	Running   = State(rawqueue.IsRunning) // a consumer has claimed it
	Dead      = State(rawqueue.IsDead)    // it waits for an operator
	Done      = State(rawqueue.IsDone)
	Cancelled = State(rawqueue.IsCancelled)
)

// String returns the name in lower case, such as "waiting", and "any" for the zero State.
func (s State) String() string { return rawqueue.State(s).String() }

// Info describes a job in any state.
type Info[T any] struct {
	ID    string
	Value T      // zero if Data cannot be decoded
	Data  []byte // the value as it is stored
	State State
	Due   time.Time // of a waiting job; of a finished one, when it was first due
	Died  time.Time // of a dead job
	Tries int       // that have failed, also before a Retry
	Error string    // of the last one, up to 2 KiB
	// Created is when the job was put, if its producer had Options.KeepDone. Started is when the
	// last attempt of a done job began, and Finished when the job was done or cancelled.
	Created, Started, Finished time.Time
	// Schedule is the name that was given to Repeat, as text, if the job is a run of a periodic
	// job.
	Schedule string
	// Lane is nil for a job without one. Texts come back as string, and integers as int64 or
	// uint64.
	Lane any
	// Trace is what the queue's Tracer has made of the call that has put the job.
	Trace string

	Cursor string // for Filter.After
}

func infoOf[T any](j rawqueue.Job) Info[T] {
	info := Info[T]{ID: j.ID(), Data: j.Data, State: State(j.State()), Died: j.Died,
		Tries: j.AllFailed(), Error: j.Error, Schedule: j.Schedule.Text(),
		Lane: j.Lane().Part(), Due: j.Due(), Created: j.Created, Started: j.Started,
		Finished: j.Finished, Trace: j.Trace, Cursor: j.QueueKey}
	if json.Unmarshal(j.Data, &info.Value) != nil {
		info.Value = *new(T)
	}
	return info
}

// Get returns the job with an ID. It fails with kv.ErrNotFound once the job is done or cancelled,
// and Options.KeepDone has passed.
func (q *Queue[T]) Get(r kv.Reader, id string) (Info[T], error) {
	j, err := q.store.Get(r, id)
	if err != nil {
		return Info[T]{}, err
	}
	return infoOf[T](j), nil
}

// Filter selects the jobs of List. The zero Filter selects all.
type Filter struct {
	State   State  // 0 means any
	Failing bool   // only jobs that have failed since their last Retry; List reads the others too
	Lane    any    // only the jobs of that lane, unless it is nil
	After   string // the Cursor of a job; List goes on behind it
}

// List yields the dead, the running and the waiting jobs. Within a state, plain jobs come first,
// then those with Coalesce or Cron, and then lane after lane. In each of these, waiting jobs are in
// the order in which they are due. The cancelled and the done jobs that Options.KeepDone keeps come
// last, each with the newest first. That goes by when a job has ended, or, if it has succeeded at
// its first attempt, by when it was due.
//
// Unless r is a transaction or a snapshot, a job that changes meanwhile may come twice, or not at
// all. An error is the last thing that List yields.
func (q *Queue[T]) List(r kv.Reader, f Filter) iter.Seq2[Info[T], error] {
	return func(yield func(Info[T], error) bool) {
		if f.State < 0 || f.State > Cancelled {
			yield(Info[T]{}, fmt.Errorf("%w: %d is no state of a job", kv.ErrInvalid, f.State))
			return
		}
		raw := rawqueue.Filter{State: rawqueue.State(f.State), Finished: true, Failing: f.Failing}
		if f.Lane != nil {
			var err error
			if raw.Lane, err = laneOf(f.Lane); err != nil {
				yield(Info[T]{}, err)
				return
			}
		}
		for j, err := range q.store.List(r, raw, f.After) {
			if err != nil {
				yield(Info[T]{}, err)
			} else if !yield(infoOf[T](j), nil) {
				return
			}
		}
	}
}

// Cancel removes a job that waits, runs or is dead, and frees its Unique key at once. It fails with
// kv.ErrNotFound if no such job has the ID.
//
// If the job is running, its handler's context ends with the cause ErrCancelled, and Done fails,
// except in tx itself. Cancelling the run of a periodic job leaves out that period, and the schedule
// goes on.
//
// With Options.KeepDone, Cancel and CancelLane fail in a full store. kvctl and the dashboard still
// cancel jobs then.
func (q *Queue[T]) Cancel(tx *kv.Tx, id string) error {
	return q.store.Cancel(tx, id, q.options.KeepDone)
}

// RunNow makes a waiting job due. It fails with kv.ErrNotFound if no waiting job has the ID.
//
// The run of a periodic job whose period has not begun becomes an extra run, with the present as
// its Period. The period that it has waited for gets a new run.
func (q *Queue[T]) RunNow(tx *kv.Tx, id string) error { return q.store.RunNow(tx, id) }

// Pause makes all consumers take no more jobs, from a moment after tx has committed until Resume.
// Running jobs go on, and Put still adds jobs.
func (q *Queue[T]) Pause(tx *kv.Tx) { q.store.Pause(tx, true) }

// Resume undoes Pause.
func (q *Queue[T]) Resume(tx *kv.Tx) { q.store.Pause(tx, false) }
