package consensus

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
)

// After a recovery or a restore, and when a single peer gets company, one voter is a majority by
// itself. So are the other peers, among themselves. If they are empty and do not find that voter,
// they bootstrap a second cluster.

// checkFindable refuses to run a recovered stand-in, because empty peers ask only each other.
func (c *Coordinator) checkFindable() error {
	if !c.opts.StandBy || lists(c.opts.Peers, c.opts.ID) || c.storedID(recoveredKey).IsZero() {
		return nil
	}
	if _, listed := c.own(); !listed || len(c.raft().Servers()) > 1 {
		return nil
	}
	return fmt.Errorf("%w: %q was recovered, but Peers lists only %s, which would bootstrap an "+
		"empty cluster without it; on every host, put it into Peers in place of a lost peer",
		cluster.ErrInvalid, c.opts.ID, peerNames(c.opts.Peers))
}

// outnumbered reports whether this voter's cluster has fewer servers than a majority of the peers.
func (c *Coordinator) outnumbered() bool {
	return c.readmits() && len(c.raft().Servers()) <= len(c.opts.Peers)/2
}

// foreignPeers returns the peers that belong to another cluster, if they are a majority.
func (c *Coordinator) foreignPeers() (foreign []Peer) {
	ours := c.fsm.current()
	if ours.IsZero() || !c.outnumbered() {
		return nil
	}
	answers := c.probes.latest()
	for _, p := range c.opts.Peers {
		if s, _ := answerOf(answers, p.ID); !s.generation.IsZero() && s.generation != ours {
			foreign = append(foreign, p)
		}
	}
	if len(foreign) <= len(c.opts.Peers)/2 {
		return nil
	}
	return foreign
}

// secondCluster returns an error if a majority of the peers belongs to another cluster.
func (c *Coordinator) secondCluster() error {
	var foreign []string
	for _, p := range c.foreignPeers() {
		foreign = append(foreign, p.ID)
	}
	if len(foreign) == 0 {
		return nil
	}
	return fmt.Errorf("%w: peers %q run a cluster without %q, which was the only peer, or was "+
		"recovered or restored; to go on with its data, stop them, move their directories away, "+
		"and start them while it runs; to go on with theirs, move its directory away",
		ErrOtherCluster, foreign, c.opts.ID)
}
