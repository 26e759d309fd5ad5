package wait

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for d, or until ctx ends. It returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Pauses yields pauses without end. They begin with first, and double up to most.
func Pauses(first, most time.Duration) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		for d := first; yield(d); d = min(2*d, most) {
		}
	}
}
