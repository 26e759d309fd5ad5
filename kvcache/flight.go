package kvcache

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/wait"
)

// flight gets one key for all callers in this process who ask meanwhile.
type flight[V any] struct {
	key      string
	load     func(context.Context) (V, error)
	values   context.Context // of the first caller, without its end
	patience time.Duration   // for a read of the store; only fetch uses it
	wake     chan struct{}   // the key has changed
	done     chan struct{}   // closed when result is set
	result   result[V]

	// The cache's mutex guards the rest.
	waiting int
	heard   kv.Version // the last change of the key since the flight began
	deaf    bool       // changes may have been missed
}

// result is the answer of Get. Its times are those of the cache's clock.
type result[V any] struct {
	value   V
	err     error
	version kv.Version    // in the store; zero if it is not there
	good    time.Duration // a waiting Get that began until then may return it
	keep    time.Duration // it may be a near entry until then
}

// isFailure reports whether the source has given no answer.
func (r *result[V]) isFailure() bool { return r.err != nil && !errors.Is(r.err, kv.ErrNotFound) }

// failed returns an error that is for all who wait now, and for nobody else.
func (c *Cache[V]) failed(err error) result[V] {
	return result[V]{err: err, good: c.now()}
}

// await returns the result of the key's flight. It starts one if there is none.
func (c *Cache[V]) await(
	ctx context.Context, key string, load func(context.Context) (V, error),
) (*result[V], error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.ctx.Err() != nil {
		c.mu.Unlock()
		return nil, errClosed
	}
	f := c.flights[key]
	if f == nil {
		f = &flight[V]{key: key, load: load, values: context.WithoutCancel(ctx),
			patience: c.patience(ctx), wake: make(chan struct{}, 1), done: make(chan struct{})}
		c.flights[key] = f
		c.guard(func() { f.result = c.fetch(f) }, func(err error) { c.land(f, err) })
	}
	f.waiting++
	c.mu.Unlock()
	select {
	case <-f.done:
	case <-c.ctx.Done():
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		f.waiting--
		return nil, ctx.Err()
	}
	if c.ctx.Err() != nil {
		return nil, errClosed
	}
	return &f.result, nil
}

// guard calls work in a goroutine, and then done, with an error if work has not returned. No caller
// could recover from a panic in that goroutine.
func (c *Cache[V]) guard(work func(), done func(error)) {
	c.running.Go(func() {
		err := ErrPanicked
		defer func() {
			if err != nil {
				err = fmt.Errorf("%w: %v\n%s", err, recover(), debug.Stack())
			}
			done(err)
		}()
		work()
		err = nil
	})
}

// land ends a flight. Its result becomes a near entry unless the key has changed since.
func (c *Cache[V]) land(f *flight[V], panicked error) {
	if panicked != nil {
		f.result = c.failed(panicked)
	}
	defer close(f.done)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flights[f.key] != f {
		return
	}
	delete(c.flights, f.key)
	if !f.deaf && includes(f.result.version, f.heard) && c.now() < f.result.keep {
		c.near.put(f.key, f.result)
	}
}

// rest waits while another node loads. It returns false if nobody wants the result any more.
func (c *Cache[V]) rest(f *flight[V], d time.Duration) bool {
	if wait.SleepOrWake(c.ctx, d, f.wake) != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.waiting == 0 && c.flights[f.key] == f {
		delete(c.flights, f.key)
	}
	return f.waiting > 0
}
