package consensus

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// This file draws conclusions from what other hosts say about their clusters: see life_claims.go.

// listens reports whether this voter has just started, and may yet hear of another cluster. A
// single peer has nobody to ask. If it may have been part of a cluster, it waits to be called.
func (c *Coordinator) listens() bool {
	if !c.seeksRivals() || c.raft() == nil || time.Since(c.claims.opened) >= c.listeningTime() {
		return false
	}
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	return !c.claims.called && len(c.raft().Servers()) <= len(c.opts.Peers)/2 ||
		c.opts.Returning && len(c.opts.Peers) == 1 && len(c.raft().Servers()) <= 1
}

func (c *Coordinator) listeningTime() time.Duration { return 3 * c.opts.Timing.Heartbeat }

// foreignHosts returns the hosts that have last said that they belong to another cluster.
func (c *Coordinator) foreignHosts() (list []Peer) {
	ours := c.generation()
	for p, m := range c.claims.all() {
		if m.isForeign(ours) {
			list = append(list, p)
		}
	}
	return list
}

// judge returns the clusters that this one has met, and the hosts of those to which it gives way.
func (c *Coordinator) judge() (met []cluster.ID, rivals []string) {
	if len(c.foreignHosts()) == 0 {
		return nil, nil
	}
	heard := c.claims.all()
	own := c.ownClaim(heard)
	var others []membership.Claim
	for _, m := range heard {
		others = append(others, m.heardBy(own))
	}
	return membership.Judge(own, others)
}

// rivalry returns an error if this cluster gives way to another.
func (c *Coordinator) rivalry() error {
	if _, rivals := c.judge(); len(rivals) > 0 {
		return fmt.Errorf("%w: hosts %.300q run a cluster without %q, under the same name, so the "+
			"cluster of %[3]q serves nothing", ErrOtherCluster, rivals, c.opts.ID)
	}
	return nil
}

// orphanhood returns an error if this host has only watched its cluster, and nobody is left of it.
func (c *Coordinator) orphanhood(lastView time.Time) error {
	ours := c.generation()
	if !c.seeksRivals() || ours.IsZero() || !c.fsm.current().IsZero() {
		return nil
	}
	heard, cause := c.claims.all(), ErrNoState
	for _, m := range heard {
		if m.Generation == ours && m.HasLog {
			return nil
		}
	}
	for _, p := range c.possibleVoters() {
		switch m := heard[p]; {
		case p.ID == c.opts.ID:
		case m.Addr == "", m.at.Sub(lastView) < c.stepTimeout(): // it may have the log by now
			return nil
		case m.isForeign(ours):
			cause = ErrOtherCluster
		}
	}
	return fmt.Errorf("%w: no voter has the log of its cluster any more: %s have other directories",
		cause, peerNames(c.others()))
}

// unlistedVoters explains why this host finds no cluster although a peer is in one, or returns nil.
// All its peers answer, but they only watch voters which this host does not list.
func (c *Coordinator) unlistedVoters() (why error) {
	if !c.generation().IsZero() {
		return nil
	}
	heard := c.claims.all()
	for _, p := range c.opts.Peers {
		m := heard[p]
		missed := slices.DeleteFunc(slices.Clone(m.Known),
			func(v Peer) bool { return lists(c.opts.Peers, v.ID) })
		switch {
		case p.ID == c.opts.ID:
		case time.Since(m.at) >= 2*c.stepTimeout(), m.HasLog && !m.Generation.IsZero():
			return nil
		case !m.Generation.IsZero() && len(missed) > 0:
			why = fmt.Errorf("peer %q is in a cluster with %.300s, which have %w than "+
				"this host (start all hosts with one list)", p.ID, peerNames(missed),
				survey.ErrOtherPeers)
		}
	}
	return why
}

// OtherLists returns the IDs of the hosts that this one has lately talked to, and that were opened
// with other Options.Peers. It needs Options.Readmit and Options.Dir, but no leader.
func (c *Coordinator) OtherLists() (ids []string) {
	own := c.peerIDs()
	for _, m := range c.claims.all() {
		if m.Addr != "" && !slices.Equal(m.List, own) && time.Since(m.at) < 2*c.stepTimeout() {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Find asks peers whether they belong to a cluster that has a leader, or needs no other voter for
// one. It returns the IDs of those that do, once all have answered or ctx has ended. Call it before
// you found a cluster around existing data, which Open cannot do on its own.
func Find(ctx context.Context, t transport.Transport, peers []Peer) (ids []string) {
	for i, lives := range fanout.All(peers, func(p Peer) bool {
		s, err := survey.Ask(ctx, t, p.transportPeer(), protoSurvey, survey.Decode[voterState])
		return err == nil && !s.Generation.IsZero() && s.Votes &&
			(s.Leader != "" || len(s.Seats) == 1)
	}) {
		if lives {
			ids = append(ids, peers[i].ID)
		}
	}
	return ids
}
