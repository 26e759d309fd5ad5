//go:build promtool

package kvprom_test

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// queue returns a queue with one job, on a scraped node. Nothing tells the collector of it.
func (j *job) queue() (*kv.Node, *kvqueue.Queue[int]) {
	n := j.onDisk(func(*kv.Options) {})
	q := kvqueue.New[int]("mails", kvqueue.Options{Timeout: 100 * time.Millisecond})
	j.transacts(n, func(tx *kv.Tx) error { return q.Put(tx, 1) })
	return n, q
}

func (j *job) transacts(n *kv.Node, f func(*kv.Tx) error) {
	j.insists(func() error { return n.Transact(j.Context(), f) })
}

// consumes runs the job of a new queue with f.
func (j *job) consumes(f func() error) {
	n, q := j.queue()
	n.Go(func(ctx context.Context) {
		_ = q.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[int]) error { return f() })
	})
}

func failingJob(j *job) { j.consumes(func() error { return errors.New("503") }) }

func dyingJob(j *job) { j.consumes(func() error { return kvqueue.Permanent(errors.New("404")) }) }

// newerJob has a field that its consumer does not know.
func newerJob(j *job) {
	type whole struct{ Order int }
	type partial struct{ Order, Cents int }
	n := j.onDisk(func(*kv.Options) {})
	j.transacts(n, func(tx *kv.Tx) error {
		return kvqueue.New[partial]("refunds", kvqueue.Options{}).Put(tx, partial{1, 500})
	})
	n.Go(func(ctx context.Context) {
		_ = kvqueue.New[whole]("refunds", kvqueue.Options{}).Work(ctx, n, 1,
			func(context.Context, *kvqueue.Job[whole]) error { return nil })
	})
}

func hangingJob(j *job) { j.consumes(func() error { <-j.Context().Done(); return nil }) }

func pausedQueue(j *job) {
	n, q := j.queue()
	j.transacts(n, func(tx *kv.Tx) error { q.Pause(tx); return nil })
}

func noConsumer(j *job) { j.queue() }
