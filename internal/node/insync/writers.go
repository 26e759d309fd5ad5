package insync

import (
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
)

// Outran records that writers have outrun a member's link, and the rate, in bytes a second, to
// which its next link must slow them down. Otherwise each new link could be outrun again. With rate
// 0, Outran returns the recorded rate and forgets it.
func (g *Term) Outran(id cluster.MemberID, rate int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.outrun[id]
	delete(g.outrun, id)
	if rate > 0 {
		if g.outrun == nil {
			g.outrun = map[cluster.MemberID]int64{}
		}
		g.outrun[id] = rate
	}
	return old
}

// Throttle slows writers down to rate bytes a second, but at least MinWriteRate, until the
// session's sync is over.
func (g *Term) Throttle(s any, rate int64) { g.LimitWriters(s, max(rate, MinWriteRate)) }

// LimitWriters is Throttle without a lower bound on the rate. Of the limits for several
// sessions, the lowest applies.
func (g *Term) LimitWriters(s any, rate int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slowFor[s] = rate
	g.limitLocked()
}

// Unthrottle ends the limit for a session. If it was the last, writers that wait continue at once.
func (g *Term) Unthrottle(s any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, limits := g.slowFor[s]; limits {
		delete(g.slowFor, s)
		g.limitLocked()
	}
}

func (g *Term) limitLocked() {
	if len(g.slowFor) == 0 {
		g.WriteLimit.Swap(nil).Lift()
		g.toCommit.Limit(admit.MaxWindow)
		return
	}
	rate := slices.Min(slices.Collect(maps.Values(g.slowFor)))
	g.WriteLimit.Store(g.WriteLimit.Load().Replace(rate))
	g.toCommit.Limit(rate / 4) // so no write that was admitted waits for more than a quarter second
}

// MinWriteRate is the rate, in bytes a second, that writers always keep, however slow a replica is.
// Those of a cache keep an eighth of it.
const MinWriteRate = 256 << 10
