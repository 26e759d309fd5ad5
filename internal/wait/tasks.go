package wait

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

// Tasks owns the goroutines that outlive the call that started them. The zero value is not ready:
// use NewTasks.
type Tasks struct {
	ctx    context.Context
	cancel context.CancelFunc

	mu    sync.Mutex // taken alone
	wg    sync.WaitGroup
	ended bool
}

// NewTasks returns tasks that run until Cancel.
func NewTasks() *Tasks {
	t := &Tasks{}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Context returns the context of the tasks.
func (t *Tasks) Context() context.Context { return t.ctx }

// Cancel ends the context.
func (t *Tasks) Cancel() { t.cancel() }

// Go runs f in a goroutine, unless Wait has been called.
func (t *Tasks) Go(f func(context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ended {
		t.wg.Go(func() { f(t.ctx) })
	}
}

// Do runs f in the caller's goroutine, or returns ErrClosed. Wait waits for f too, so f must not
// wait for anything that goes on after Cancel.
func (t *Tasks) Do(f func() error) error {
	t.mu.Lock()
	if t.ended {
		t.mu.Unlock()
		return kverr.ErrClosed
	}
	t.wg.Add(1)
	t.mu.Unlock()
	defer t.wg.Done()
	return f()
}

// Wait waits for the tasks, and lets no more begin.
func (t *Tasks) Wait() {
	t.mu.Lock()
	t.ended = true
	t.mu.Unlock()
	t.wg.Wait()
}

// UntilCancel returns a context that ends with ctx. If the tasks are cancelled first, it ends then,
// with the cause ErrClosed.
func (t *Tasks) UntilCancel(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(t.ctx, func() { cancel(kverr.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Sleep is like the function Sleep, but returns ErrClosed if the tasks are cancelled.
func (t *Tasks) Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		if t.ctx.Err() != nil {
			return kverr.ErrClosed
		}
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-t.ctx.Done():
		return kverr.ErrClosed
	}
	return ctx.Err()
}
