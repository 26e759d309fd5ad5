package steps

import (
	"context"
	"time"

	"github.com/hessonite/kv/internal/clock"
)

// Pace is how many times as long as a step has taken the work rests after it. The steps take longer
// on a busy host or a slow disk, and so the work gives way.
type Pace int

const (
	FullSpeed Pace = 0
	// HalfSpeed is for work that queries may be waiting for.
	HalfSpeed Pace = 1
	// LowPriority leaves a writer with which it shares one processor 97 % of that.
	LowPriority Pace = 32
)

// PacedPage is how many keys a comparison reads between two rests.
const PacedPage = 1024

// RestAfter returns how long to rest after a step.
func (p Pace) RestAfter(step clock.Stopwatch) time.Duration {
	return time.Duration(p) * step.Elapsed()
}

// Paced returns a step of EachStep or EachID that rests at its end.
func Paced[K any](ctx context.Context, p Pace, step func([]K) (int, error)) func([]K) (int, error) {
	if p == FullSpeed {
		return step
	}
	began := clock.Start() // the scan for the keys counts too
	return func(keys []K) (int, error) {
		defer func() { began = clock.Start() }()
		passed, err := step(keys)
		if err != nil {
			return passed, err
		}
		if !Sleep(ctx, p.RestAfter(began)) {
			return passed, ctx.Err()
		}
		return passed, nil
	}
}
