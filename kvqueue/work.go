package kvqueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/hessonite/kv"
)

// Work runs f for the queue's jobs, up to workers of them at a time, until ctx ends or the node is
// closed. Any number of calls may work on one queue, on any nodes, and each gets its share. Jobs
// start roughly in the order in which they are due.
//
// If f returns nil, the job is done. An error or a panic means another try after Options.Backoff.
// f's context ends with ctx, after Options.Timeout, and with the cause ErrLeaseLost when another
// host may have the job. Work waits through every outage of the store.
//
// When ctx ends, Work waits for the running calls of f. The jobs of those that return an error go
// back to the queue at once, and that counts as no try. So for a planned stop, end ctx and wait for
// Work before the node is closed, or start Work with Node.Go. Work returns ctx's error,
// kv.ErrClosed, or kv.ErrInvalid for wrong arguments.
func (q *Queue[T]) Work(
	ctx context.Context, n *kv.Node, workers int, f func(context.Context, *Job[T]) error,
) error {
	if workers < 1 || f == nil {
		return fmt.Errorf("%w: Work needs a function, and at least one worker", kv.ErrInvalid)
	}
	return newConsumer(q.queue, n, workers, func(ctx context.Context, c claimed, end *ending) {
		q.try(ctx, c, f, end)
	}).run(ctx)
}

// claimed is a job that a consumer has taken.
type claimed struct {
	token string // the name of its running key
	raw   []byte
}

// ending is how a try has ended. It is filled in even if the function ends its goroutine.
type ending struct {
	err        error
	calledDone bool
	plain      bool // nothing follows from the end of this job
}

var errNotCommitted = errors.New("the transaction with Done has not committed")

// try decodes a job, and calls f.
func (q *Queue[T]) try(
	ctx context.Context, c claimed, f func(context.Context, *Job[T]) error, end *ending,
) {
	e, known := decodeEntry(c.raw)
	j := &Job[T]{ID: idOf(c.token), Try: e.Failed + 1, Last: e.Failed+1 >= q.options.Tries,
		Period: e.Period, queue: q.queue, token: c.token}
	end.err = errors.New("the job has ended its goroutine")
	end.plain = len(e.Unique)+len(e.Schedule) == 0
	defer func() {
		if end.calledDone = j.done.Load(); end.calledDone && end.err == nil {
			end.err = errNotCommitted // if it has, settling finds no job
		}
		if p := recover(); p != nil {
			end.err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	if !known {
		end.err = Permanent(errors.New("the job is in no format that this release knows"))
	} else if err := json.Unmarshal(e.data, &j.Value); err != nil {
		end.err = Permanent(fmt.Errorf("the job cannot be decoded: %w", err))
	} else {
		end.err = f(ctx, j)
	}
}

// work runs one job, and settles it. It returns the job's token to the consumer's loop.
func (c *consumer) work(s *session, job claimed) {
	ctx, end := s.jobs, new(ending)
	if timeout := c.options.Timeout; timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	defer func() {
		c.finish(s, job.token, end)
		c.ended <- job.token
	}()
	if end.err = ctx.Err(); end.err == nil {
		c.try(ctx, job, end)
	}
}

// finish stores the outcome of a try. It goes on until that has worked, the lease is over, or the
// consumer's time to stop is. Then others take the job back.
func (c *consumer) finish(s *session, token string, end *ending) {
	o := outcome{failed, end.err}
	_, isPermanent := errors.AsType[permanent](end.err)
	switch {
	case end.err == nil:
		o.verdict = finished
	case s.isLost():
		o = outcome{verdict: lost}
	case isPermanent:
		o.verdict = hopeless
	case s.jobs.Err() != nil:
		o = outcome{verdict: released}
	}
	ctx, cancel := c.toFinish(s)
	defer cancel()
	for {
		var err error
		if o.verdict == finished && end.plain {
			err = c.node.Delete(ctx, c.keys.key(running, token)) // no other claim has this key
		} else {
			err = c.node.Transact(ctx, func(tx *kv.Tx) error { return c.settle(tx, token, o) })
		}
		if err == nil && o.err != nil {
			c.options.Logger.Warn("a job has failed", "job", idOf(token), "error", o.err)
		}
		if err == nil || errors.Is(err, ErrLeaseLost) || !c.restAfter(ctx, "end a job", err) {
			return
		}
	}
}

// toFinish returns a context that ends finishGrace after the session's jobs were told to stop, and
// no sooner than finishGrace from now.
func (c *consumer) toFinish(s *session) (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(s.jobs))
	timer := time.AfterFunc(never, cancel)
	stop := context.AfterFunc(s.jobs, func() { timer.Reset(finishGrace) })
	return ctx, func() {
		stop()
		timer.Stop()
		cancel()
	}
}
