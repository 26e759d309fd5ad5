package insync

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
)

// commitRounds is how many times the shortest commit a write takes at a group's full rate. It waits
// for the run that the disks are writing, and for its own. The rest lets the window grow.
const commitRounds = 2.5

// ErrHeld means that this node cannot append to a slot at the moment.
var ErrHeld = kverr.Both(kverr.ErrNoOwner, replog.ErrGateClosed)

// Admission returns the limiter that a write passes before it is appended. One with AckLocal passes
// it too: all later writes wait until the replicas have it.
func (g *Term) Admission() *admit.Limiter { return g.toCommit }

// HasRoom reports whether a write may be appended without a wait.
func (g *Term) HasRoom() bool { return g.Solo.Load() || g.toCommit.IsOpen() }

// Appended tells the limiter that a write is in the log.
func (g *Term) Appended(lsn cluster.LSN, bytes int) {
	if g.Solo.Load() {
		return
	}
	g.toCommit.Add(uint64(lsn), bytes)
	if g.Solo.Load() { // the last replica has just left
		g.toCommit.Advance(uint64(lsn))
	}
}

// Bottleneck returns what writes wait for: a sync, this node's disk, or a replica and its ID.
func (g *Term) Bottleneck() (admit.Cause, string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case len(g.slowFor) > 0:
		return admit.Sync, ""
	case len(g.required) == 0,
		g.durable && uint64(g.own) <= g.commit.Load() && g.own < g.Log.Last():
		return admit.Disk, ""
	}
	return admit.Replica, string(g.last.Node)
}
