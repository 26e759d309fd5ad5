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

// Admission returns the gate that a write passes before it is appended. One with AckLocal has
// another gate, because it waits only for this node's disk.
func (g *Term) Admission(local bool) *admit.Gate {
	if local {
		return g.toDisk
	}
	return g.toCommit
}

// Appended tells the gate of a write that this is in the log.
func (g *Term) Appended(local bool, lsn cluster.LSN, bytes int) {
	isDone := func() bool { return !g.durable && (local || g.Solo.Load()) }
	if isDone() {
		return
	}
	gate := g.Admission(local)
	gate.Add(uint64(lsn), bytes)
	if isDone() { // the last replica has just left
		gate.Advance(uint64(lsn))
	}
}

// Bottleneck returns what writes wait for: a sync, this node's disk, or a replica and its ID.
func (g *Term) Bottleneck(local bool) (admit.Cause, string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case len(g.slowFor) > 0:
		return admit.Sync, ""
	case local, len(g.required) == 0,
		g.durable && uint64(g.own) <= g.commit.Load() && g.own < g.Log.Last():
		return admit.Disk, ""
	}
	return admit.Replica, string(g.last.Node)
}
