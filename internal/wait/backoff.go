package wait

import (
	"math/rand/v2"
	"sync"
	"time"
)

// Backoff is the backoff between attempts, with jitter. It outlives the single attempt, so that a
// node that is refused at once does not dial in a tight loop.
type Backoff struct {
	Min, Max time.Duration
	mu       sync.Mutex
	failures int
	at       time.Time // earliest start of the next attempt
}

func (r *Backoff) Failed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := min(r.Max, r.Min<<min(r.failures, 16))
	r.failures++
	r.at = time.Now().Add(d/2 + rand.N(d/2+1))
}

// Reset resets the backoff: the next attempt counts as the first one.
func (r *Backoff) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures, r.at = 0, time.Time{}
}

func (r *Backoff) Left() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Until(r.at)
}
