package kvtable

import (
	"context"
	"time"

	"github.com/hessonite/kv/internal/clock"
)

// pace is how many times as long as a step has taken the work rests after it. The steps take longer
// on a busy host or a slow disk, and so the work gives way.
type pace int

const (
	fullSpeed pace = 0
	// halfSpeed is for work that queries may be waiting for.
	halfSpeed pace = 1
	// unfelt leaves a writer with which it shares one processor 97 % of that.
	unfelt pace = 32
)

// pacedPage is how many keys a comparison reads between two rests.
const pacedPage = 1024

// restAfter returns how long to rest after a step.
func (p pace) restAfter(step clock.Stopwatch) time.Duration {
	return time.Duration(p) * step.Elapsed()
}

// paced returns a step of eachStep or eachID that rests at its end.
func paced[K any](ctx context.Context, p pace, step func([]K) (int, error)) func([]K) (int, error) {
	if p == fullSpeed {
		return step
	}
	began := clock.Start() // the scan for the keys counts too
	return func(keys []K) (int, error) {
		passed, err := step(keys)
		if err == nil && !sleep(ctx, p.restAfter(began)) {
			err = ctx.Err()
		}
		began = clock.Start()
		return passed, err
	}
}
