package kvqueue

import (
	"context"
	"encoding/json"
	"iter"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Names yields the names of the queues that have keys in the store, with one short scan for each.
// An error is the last thing that it yields.
func Names(r kv.Reader) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for q, err := range rawqueue.All(r) {
			if !yield(q.Name(), err) {
				return
			}
		}
	}
}

// Stats describe a queue in the whole cluster.
type Stats struct {
	Due       int           // jobs that wait for a worker
	Scheduled int           // jobs that wait for their time, or for their next attempt
	Running   int           // jobs that a consumer has claimed
	Dead      int           // jobs that wait for an operator
	Consumers int           // calls of Work; one that has died counts for up to five minutes
	OldestDue time.Duration // how long the first due job has been due
	// Failures and Losses count the attempts that have failed, and those whose lease was lost,
	// since the queue's first job.
	Failures, Losses int64
	// Failing counts the jobs that wait or run, and have had a failed attempt since their last
	// Retry.
	Failing int
	Overdue int  // attempts that still run after Options.Timeout, or without one after an hour
	Capped  bool // a count has stopped at 100,000
	Paused  bool
	// HeldSchedules counts the schedules of Periodic that a process has declared within a day, and
	// that none declares now.
	HeldSchedules int
	// Incompatible counts the jobs that wait because no running consumer knows one of their fields.
	// See Options.Dropped.
	Incompatible int
}

// Stats reads the figures of the queue, which are not of one moment. It counts keys, up to 100,000
// for each figure. Package kvprom exports the figures.
func (q *Queue[T]) Stats(ctx context.Context, n *kv.Node) (s Stats, err error) {
	raw, _, err := q.store.Stats(ctx, n)
	return Stats(raw), err
}

// DeadJob is a dead letter: a job that is no longer retried.
type DeadJob[T any] struct {
	ID    string
	Value T      // zero if Data cannot be decoded
	Data  []byte // the value as it is stored
	Tries int    // that have failed, also before a Retry
	Error string // of the last one, up to 2 KiB
	Died  time.Time
}

// Dead yields the dead letters, which are the jobs that are no longer retried, in the order in
// which they were first due. It begins behind the job with the ID after, or with the first if that
// is empty. An error is the last thing that it yields.
//
// A job keeps its last five errors, also through Retry: up to 2 KiB of the last, and 512 bytes of
// each earlier one. The dashboard shows them.
func (q *Queue[T]) Dead(r kv.Reader, after string) iter.Seq2[DeadJob[T], error] {
	return func(yield func(DeadJob[T], error) bool) {
		for e, err := range q.store.DeadJobs(r, after) {
			if err != nil {
				yield(DeadJob[T]{}, err)
				return
			}
			j := DeadJob[T]{ID: e.ID(), Data: e.Data, Tries: e.AllFailed(), Error: e.Error,
				Died: e.Died}
			if json.Unmarshal(e.Data, &j.Value) != nil {
				j.Value = *new(T)
			}
			if !yield(j, nil) {
				return
			}
		}
	}
}

// Retry makes a dead job due again, with all its attempts. It fails with kv.ErrNotFound if no dead
// job has the ID. The job waits for another that has its Unique key by now, and for a run of its
// schedule that is due or has begun. If a job with its Coalesce key waits, that one becomes due and
// stands for it, as after a Put.
func (q *Queue[T]) Retry(tx *kv.Tx, id string) error {
	return q.store.Retry(tx, id, q.options.KeepDone)
}

// Delete deletes a dead job, or one that Options.KeepDone keeps. It fails with kv.ErrNotFound if no
// such job has the ID.
func (q *Queue[T]) Delete(tx *kv.Tx, id string) error { return q.store.Delete(tx, id) }
