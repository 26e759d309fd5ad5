package kvarchive

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/clock"
)

const (
	defaultTimeout = 15 * time.Minute
	// slowestRate is the rate, in bytes a second, at which a cut of any size still ends within the
	// default of Options.Timeout.
	slowestRate = 1 << 20
)

// deadline bounds a cut or a merge. Unless the user has set Options.Timeout, it moves on with the
// bytes that the backup delivers, so that no store is too large for its first cut.
type deadline struct {
	timeout time.Duration
	grows   bool
	began   clock.Stopwatch
	bytes   atomic.Int64
}

// withDeadline returns a context that ends at a new deadline. If the caller has not called stop a
// further stallLimit later, hangs is called. It may be nil.
func (h *holder) withDeadline(
	parent context.Context, hangs func(),
) (_ context.Context, _ *deadline, stop func()) {
	d := &deadline{timeout: h.Timeout, grows: h.timeoutGrows, began: clock.Start()}
	ctx, cancel := context.WithCancelCause(parent)
	stopped, done := make(chan struct{}), make(chan struct{})
	await := func(pause time.Duration) bool {
		t := time.NewTimer(pause)
		defer t.Stop()
		select {
		case <-t.C:
			return true
		case <-stopped:
			return false
		}
	}
	go func() {
		defer close(done)
		for d.began.Elapsed() < d.allowed() {
			if !await(d.allowed() - d.began.Elapsed()) {
				return
			}
		}
		cancel(fmt.Errorf("%w: a cut or a merge may take %v (Options.Timeout)",
			context.DeadlineExceeded, d.allowed()))
		if hangs != nil && await(stallLimit) {
			hangs()
		}
	}()
	return ctx, d, func() {
		close(stopped)
		cancel(nil)
		<-done
	}
}

// allowed returns how long the work may take, for what it has done so far.
func (d *deadline) allowed() time.Duration {
	if !d.grows {
		return d.timeout
	}
	return d.timeout + time.Duration(d.bytes.Load()/slowestRate)*time.Second
}
