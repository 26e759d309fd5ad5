package insync

import "github.com/hessonite/kv/cluster"

// Outran notes the rate, in bytes a second, to which writers must be slowed down when the log is sent
// to a member again: they have outrun the log this time. With rate 0 it returns what was noted, and
// forgets it. A member's next link would otherwise start anew, and could be outrun for ever.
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

func (g *Term) LimitWriters(s any, rate int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slowFor = s
	g.WriteLimit.Store(g.WriteLimit.Load().Replace(rate))
}

// Unthrottle ends the throttling if it was for that session. Writers that wait continue at once.
func (g *Term) Unthrottle(s any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.slowFor != s {
		return
	}
	g.WriteLimit.Swap(nil).Lift()
	g.slowFor = nil
}

// MinWriteRate is the rate, in bytes a second, that writers always keep, however slow a replica is.
// Those of a cache keep an eighth of it.
const MinWriteRate = 256 << 10
