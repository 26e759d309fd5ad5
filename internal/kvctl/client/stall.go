package client

import (
	"context"
	"fmt"
	"io"
	"time"
)

// BrokenOffError is the error of a transfer that had begun.
type BrokenOffError struct{ Err error }

func (e BrokenOffError) Error() string { return e.Err.Error() }

func (e BrokenOffError) Unwrap() error { return e.Err }

// UntilStalled returns a context that ends when nothing is written to progress for a while.
func UntilStalled(
	ctx context.Context, d time.Duration,
) (_ context.Context, progress io.Writer, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := time.AfterFunc(d, func() { cancel(fmt.Errorf("the transfer has stood still for %v", d)) })
	stop = func() {
		t.Stop()
		cancel(nil)
	}
	return ctx, stallTimer{t, d}, stop
}

// stallTimer is a writer that restarts a timer with each write.
type stallTimer struct {
	*time.Timer
	d time.Duration
}

func (t stallTimer) Write(b []byte) (int, error) {
	t.Reset(t.d)
	return len(b), nil
}
