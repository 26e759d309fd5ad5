package kvqueue

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
)

// Worker returns a component for kvhost.Start that runs the handler f for the jobs of q, up to
// workers of them at a time, as [Queue.Work] does. It takes no job before all parts are prepared. A
// host that closes waits for the running jobs, for Options.Grace and ten more seconds. A job that
// is still running then loses its lease, and runs again on another host.
func Worker[T any](
	q *Queue[T], workers int, f func(context.Context, *kv.Node, *Job[T]) error,
) kv.Part {
	w := &worker{}
	if q == nil || workers < 1 || f == nil {
		return w
	}
	private.Of(w).Grace = q.options.Grace
	w.work = func(ctx context.Context, n *kv.Node) error {
		return q.Work(ctx, n, workers,
			func(ctx context.Context, j *Job[T]) error { return f(ctx, n, j) })
	}
	return w
}

type worker struct {
	//lint:ignore U1000 package private reaches it through its methods
	private.Part[hook.Traits]

	work func(context.Context, *kv.Node) error // nil after wrong arguments
}

// Prepare implements kv.Part.
func (w *worker) Prepare(context.Context, *kv.Node) error {
	if w.work == nil {
		return fmt.Errorf("%w: Worker needs a queue, a function, and at least one worker",
			kv.ErrInvalid)
	}
	return nil
}

// Run works until ctx ends.
func (w *worker) Run(ctx context.Context, n *kv.Node) error {
	if err := w.Prepare(ctx, n); err != nil {
		return err
	}
	return w.work(ctx, n)
}

// Periodic declares a cron job: it returns a component for kvhost.Start that stores a schedule, as
// [Queue.Repeat] does. The queue also needs a Worker, on any host. The schedule stays when the part
// is removed: see StopRepeating.
//
// A full store does not keep the host from starting. The schedule is stored once there is room.
func Periodic[T any](q *Queue[T], name string, s Schedule, v T) kv.Part {
	return kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
		if q == nil {
			return fmt.Errorf("%w: Periodic needs a queue", kv.ErrInvalid)
		}
		repeat := func(ctx context.Context) error { return q.Repeat(ctx, n, name, s, v) }
		switch err := repeat(ctx); {
		case errors.Is(err, kv.ErrFull): // the program must start, to delete something
			q.repeatLater(n, name, repeat)
		case err != nil:
			return fmt.Errorf("the periodic job %q of queue %q: %w", name, q.name, err)
		}
		return nil
	})
}

// repeatLater calls repeat until it succeeds, or the node closes.
func (q *queue) repeatLater(n *kv.Node, name string, repeat func(context.Context) error) {
	hook.NodeOf(n).Logger().Warn("a schedule waits until the store has room",
		"queue", q.name, "schedule", name)
	n.Go(func(ctx context.Context) {
		for sleep(ctx, fullPause) {
			if repeat(ctx) == nil {
				return
			}
		}
	})
}
