package state

import (
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

// peakDelay is the longest recent scheduling delay of any host. A failover waits for a lease that
// such a delay has stretched, also when the starved host is dead and the others are quiet.
type peakDelay struct {
	longest atomic.Int64

	// Only the caller of Note uses the rest.
	spans [2]time.Duration // the longest in the present span of time, and in the one before
	since time.Time        // when the present span began
}

// Note takes the present delay, and keeps it for at least as long as a failover may take.
func (p *peakDelay) Note(delay time.Duration, now time.Time) {
	if now.Sub(p.since) >= 2*cluster.MaxStretchedLease {
		p.spans, p.since = [2]time.Duration{0, p.spans[0]}, now
	}
	p.spans[0] = max(p.spans[0], delay)
	p.longest.Store(int64(max(p.spans[0], p.spans[1])))
}

// lease returns for how long a failover may have to wait for a stretched lease, or 0 if none is
// stretched beyond usual. A new leader of the voters waits for the limit on leases, which is more
// than a primary has needed.
func (p *peakDelay) lease(usual time.Duration) time.Duration {
	need := sched.Stretch(0, time.Duration(p.longest.Load()))
	if need <= usual {
		return 0
	}
	return sched.Headroom(need)
}
