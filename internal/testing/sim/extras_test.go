//go:build heavy

package sim

import (
	"math/rand/v2"
	"time"
)

// extras are the clients and faults that only a share of the plans has, because they cost time.
type extras struct {
	follow  bool // Follow and AllGroups (trail_test.go)
	cache   bool // eviction (cache_test.go)
	restore bool // restore_test.go
	leases  bool // each start of a host or a voter has another Lease
	sweep   bool // a primary that is cut off sweeps receipts (revert_test.go)
}

// extrasStream gives each of them to a few of the first twenty seeds.
const extrasStream = 74766

// drawExtras has a source of its own, so the rest of a plan does not depend on it.
func drawExtras(seed uint64, p plan) (e extras) {
	r := rand.New(rand.NewPCG(seed, extrasStream))
	follow, cache, restore := r.IntN(5) == 0, r.IntN(6) == 0, r.IntN(8) == 0
	ordinary := !p.split && !p.hosted && !p.wander && p.rate == 0
	e.follow = follow
	// A paced sync of a full cache would be slower than its writers.
	e.cache = cache && ordinary && p.syncRate == 0
	// The operator of a restore relies on automatic failover, and its checks on a group that loses
	// and evicts nothing.
	e.restore = restore && ordinary && p.auto && !p.lossy && !e.cache
	// Liveness runs measure against fixed times.
	e.leases = r.IntN(3) == 0 && p.raft && seed < firstLivenessSeed
	e.sweep = r.IntN(3) == 0 && ordinary && p.auto && !p.lossy && !e.cache && !e.restore
	return e
}

// nextLease returns the Lease with which a host or a voter starts. The first ones are long, so that
// a new leader may have to outwait a lease that is longer than its own.
func (w *trial) nextLease() time.Duration {
	if !w.plan.leases {
		return w.plan.lease
	}
	w.leasesDrawn++
	if w.leasesDrawn <= simNodes {
		return 3 * w.plan.lease
	}
	r := w.rng(2_000_000 + w.leasesDrawn)
	lease := pick(r, w.plan.lease/2, w.plan.lease, w.plan.lease, 3*w.plan.lease)
	w.trace.add("the next start has a lease of %v", lease)
	return lease
}

func (w *trial) seedExtras() {
	if w.plan.cache {
		w.seedCache()
	}
	if w.plan.follow {
		w.seedTrail()
	}
}

func (w *trial) startExtras() {
	if w.plan.cache {
		w.startCache()
	}
	if w.plan.follow {
		w.startTrail()
	}
}

// finishExtras comes after all other checks.
func (w *trial) finishExtras() {
	w.finishMirrors()
	if w.plan.restore && !w.t.Failed() {
		w.restoreMidway()
	}
	if w.plan.sweep && !w.t.Failed() {
		w.sweepAlone()
	}
}
