package consensus

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
)

// A node that restarts has to wait until its predecessor counts as dead, and its lease is over. On
// the host of a sole voter, the locks on the directories prove that sooner.
//
// The leader treats the predecessor as if it had said that it is closing, if all of this holds:
//
//   - The node announces itself from the voter's own process, under the voter's host ID, and kvhost
//     runs both. The nodes of a host ask only their own process's coordinator. So a process that
//     gets leases from this log has held the lock on the voter's directory, which this process
//     holds now.
//   - The node has the store ID that the view names. It has locked that store before it announces
//     itself, and a node frees the lock only after it has stopped serving. The voter's lock alone
//     would not do, because a program can close the voter before its nodes. An empty or copied
//     store has another ID, and waits.
//   - Peers and the log have listed only this voter at its start, the log still does, and the voter
//     has followed no other leader since. With other voters, the original of a copied directory may
//     still run, and get leases from them. The locks on a copy say nothing about it.
//
// Only the lease of that one incarnation ends, by the rule for a node that closes: the group's
// primary and its opener must be that incarnation. Leases of other hosts are outwaited as always.
// The failover then takes its usual steps, so the seals and the in-sync set still decide who has
// all writes.
//
// Two processes on two copies of a sole voter's directory are two coordinators, each a majority by
// itself. No wait would keep them apart, because each renews its own leases. So the shortcut
// assumes only what a directory always needs: a file system whose locks work.
//
// A host whose log and Peers list no other voter has no leader to wait for, and stands for election
// as it starts. The log alone would not do, because it may be a copy from before the cluster grew.
// Its voter must hear that from the peers first. Otherwise it may lead in the term of the real
// leader, and a sound voter that sees the two logs differ stops.
//
// An only peer first listens for three heartbeats, in case a cluster that misses it calls: its
// Peers may be as old as its log. A host that runs alone skips that, because it has no address at
// which it could be called. That is safe only for a directory that no other cluster knows, so such
// a host refuses one that has run with Peers.

// startsAsSoleHost reports whether this voter has just started as the only one, in a process that
// also runs all nodes of its host. With other Peers, its log may be a copy from before they came.
func (c *Coordinator) startsAsSoleHost() bool {
	return private.Of(&c.opts).Hosted && c.store != nil && len(c.opts.Peers) == 1 &&
		c.raft().IsAlone()
}

// soleWait returns for how much longer a single peer listens before it stands for election. Its
// directory and its options may both be a copy from before the cluster grew.
func (c *Coordinator) soleWait() time.Duration {
	if !c.seeksRivals() || !c.opts.Returning || len(c.opts.Peers) != 1 {
		return 0
	}
	return max(c.listeningTime()-time.Since(c.claims.opened), 0)
}

// endPredecessor counts an earlier incarnation of a node as closed, if the command announces its
// successor on the same store. The command must come from this process.
func (l *leadership) endPredecessor(cmd cluster.Command) {
	c := l.c
	next, announces := cmd.(cluster.Announce)
	if !announces || !c.soleHost || c.followed.Load() != nil || !c.raft().IsAlone() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := c.fsm.latest()
	old := v.Nodes[next.Node.ID]
	if old.ID.Host() != c.opts.ID || old.Store != next.Node.Store ||
		old.Incarnation == next.Node.Incarnation {
		return
	}
	// Release refuses only a node that the view lacks.
	_ = l.ctl.Release(v, cluster.Beat{Node: old.MemberID(), Incarnation: old.Incarnation},
		c.clock.Now())
}
