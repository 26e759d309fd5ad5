package sim

import "math/rand/v2"

// extras are the clients that only a share of the plans has, because they cost time.
type extras struct {
	follow  bool // Follow and AllGroups (trail_test.go)
	cache   bool // eviction (cache_test.go)
	restore bool // restore_test.go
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
	return e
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
}
