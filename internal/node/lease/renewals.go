package lease

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/node/health"
)

// A renewal takes a round trip to the voters' leader, and a decision. With distant voters or slow
// disks that is a good part of a lease, or more. So the holder tells the coordinator how long
// renewals take, and gets a lease that lasts for four of them.
//
// The holder never has two heartbeats under way. So a grant counts only if no later heartbeat was
// sent, which might have promised the coordinator that it counts on none (Beat.Unstretched).

// renewals is what the holder knows about the time that they take. Only Run's goroutine changes it.
type renewals struct {
	last   health.Recent // of those that were granted
	median atomic.Int64
	wait   time.Duration // for the next answer, if that is more than half a lease
}

// Renewal returns how long a renewal of the lease usually takes, or zero before the second one.
func (k *Holder) Renewal() time.Duration { return time.Duration(k.renewals.median.Load()) }

// ask sends a heartbeat, and waits for the answer. It usually waits for half a lease: if one answer
// is lost, there is time for another heartbeat before the lease is over. It waits longer after an
// answer that came late or not at all, or it would never learn how long they take.
func (k *Holder) ask(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	r, began := &k.renewals, time.Now()
	wait := max(k.cfg.Lease()/2, 10*time.Millisecond)
	if b.WantLease {
		wait = max(wait, min(max(r.wait, 2*k.Renewal()), cluster.MaxFittedLease*3/4))
		// A lease stretches for scheduling delays anyway. They must not count twice.
		if rest := k.Renewal() - sched.Stretch(0, k.cfg.Delays().Max())/2; rest > k.cfg.Lease()/4 {
			b.Renewal = rest
		}
	}
	ctx, cancel := sched.WithTimeout(ctx, wait,
		func() time.Duration { return k.cfg.Delays().Max() })
	defer cancel()
	g, err := k.cfg.Keeper.Beat(ctx, b)
	took := time.Since(began)
	switch {
	case !b.WantLease:
	case err == nil && g.For > 0:
		r.last, r.wait = r.last.With(took), 2*took
		r.median.Store(int64(r.last.Median()))
	case ctx.Err() != nil:
		r.wait = 2 * wait
	}
	return g, err
}
