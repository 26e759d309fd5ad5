package kvqueue

import (
	"context"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// MaxTraceSize limits the bytes of what Tracer.Inject returns. A job goes without a longer text.
const MaxTraceSize = 1 << 10

// Tracer connects the attempts of a job with the trace of the call that has put it. Package
// contrib/kvotel has one for OpenTelemetry. It must be quick, and safe for concurrent use.
type Tracer interface {
	// Inject returns a text that stands for the trace in the context of Transact, or "". The queue
	// stores it with the job.
	Inject(ctx context.Context) string
	// Start is called before each attempt. The handler gets the context that it returns, which must
	// derive from ctx. end gets the handler's error, or nil if it has succeeded or snoozed.
	Start(ctx context.Context, t Try) (_ context.Context, end func(error))
}

// Try describes one attempt of a job for a Tracer.
type Try struct {
	Queue, ID string
	Number    int // as Job.Try
	// Trace is what Inject has returned. It is empty for the run of a periodic job.
	Trace string
}

// traceOf returns the trace that the jobs of a transaction carry.
func (q *queue) traceOf(tx *kv.Tx) string {
	if q.options.Tracer != nil {
		if trace := q.options.Tracer.Inject(tx.Context()); len(trace) <= MaxTraceSize {
			return trace
		}
	}
	return ""
}

// beginTrace tells the Tracer of a try. If that panics, the try goes on without it.
func (q *queue) beginTrace(
	ctx context.Context, j rawqueue.Job,
) (traced context.Context, end func(error)) {
	traced, end = ctx, func(error) {}
	if q.options.Tracer == nil {
		return traced, end
	}
	defer q.surviveTracer()
	started, ends := q.options.Tracer.Start(ctx,
		Try{Queue: q.name, ID: j.ID(), Number: j.Failed + 1, Trace: j.Trace})
	return started, func(err error) {
		defer q.surviveTracer()
		if err != nil && examine(err).snoozes {
			err = nil
		}
		ends(err)
	}
}

// surviveTracer must be deferred.
func (q *queue) surviveTracer() {
	if p := recover(); p != nil {
		q.options.Logger.Error("the Tracer has panicked", "error", fmt.Sprint(p))
	}
}
