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

// Failed records a failed attempt, and sets the pause before the next one.
func (b *Backoff) Failed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	d := min(b.Max, b.Min<<min(b.failures, 16))
	b.failures++
	b.at = time.Now().Add(d/2 + rand.N(d/2+1))
}

// Reset resets the backoff: the next attempt counts as the first one.
func (b *Backoff) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures, b.at = 0, time.Time{}
}

// Left returns how long the next attempt has yet to wait.
func (b *Backoff) Left() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Until(b.at)
}
