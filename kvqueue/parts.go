package kvqueue

import (
	"context"
	"fmt"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/jsonvalue"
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
	private.Of(w).Name = "the worker of the queue " + q.name
	private.Of(w).Grace = q.options.Grace
	w.refusal = q.checkType(reflect.TypeFor[T]())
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
	// refusal says why the jobs' type cannot be used. It is nil if it can.
	refusal error
}

// Prepare implements kv.Part.
func (w *worker) Prepare(context.Context, *kv.Node) error {
	if w.work == nil {
		return fmt.Errorf("%w: Worker needs a queue, a function, and at least one worker",
			kv.ErrInvalid)
	}
	return w.refusal
}

// Run works until ctx ends.
func (w *worker) Run(ctx context.Context, n *kv.Node) error {
	if err := w.Prepare(ctx, n); err != nil {
		return err
	}
	return w.work(ctx, n)
}

// checkType refuses a type of jobs that has a field which JSON would drop without being asked to.
func (q *queue) checkType(t reflect.Type) error {
	if err := jsonvalue.CheckTags(t); err != nil {
		return fmt.Errorf("%w: the jobs of queue %q: %w", kv.ErrInvalid, q.name, err)
	}
	return nil
}
