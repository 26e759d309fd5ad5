package consensus

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/transport"
)

// See member_join.go for when a voter without state may bootstrap a cluster.

// isFirstVoter reports whether this is one of the first voters.
func (c *Coordinator) isFirstVoter() bool { return c.raft() != nil && c.mayBootstrap() }

func (c *Coordinator) mayBootstrap() bool {
	// The view of a cluster that it has watched would hide those of the new one.
	watched := c.opts.Readmit && c.heard.Load() != nil && c.opts.Generation.IsZero()
	return !c.opts.Voter && !watched && c.storedID(neverBootstrapKey).IsZero()
}

// peerReport is what the other voters tell one without state. It goes by ID, because one voter may
// answer at two addresses.
type peerReport struct {
	fresh      map[string]cluster.ID // first voters that would bootstrap now, and their disks
	blank      map[string]bool       // first voters that have just bootstrapped
	either     map[string]bool
	opening    bool       // a peer listens, and has not opened its coordinator yet
	belongs    bool       // a cluster exists
	generation cluster.ID // of that cluster, if a voter tells it
	lost       error      // ErrStateLost, if a voter knows this node by another disk
}

func (c *Coordinator) collectReport() peerReport {
	n := peerReport{fresh: map[string]cluster.ID{}, blank: map[string]bool{},
		either: map[string]bool{}}
	if c.isFirstVoter() {
		n.fresh[c.opts.ID], n.either[c.opts.ID] = c.disk(), true
	}
	for p, s := range c.probeAll(c.known(), false) {
		switch {
		case errors.Is(s.err, errHalted), errors.Is(s.err, cluster.ErrInvalid):
			n.belongs = true // only a voter of a cluster halts, or refuses this one's level
		case s.err != nil:
			n.opening = n.opening || errors.Is(s.err, transport.ErrNoHandler)
		case !s.generation.IsZero():
			n.belongs, n.generation = true, s.generation
			if !s.recorded.IsZero() && s.recorded != c.disk() {
				n.lost = stateLost(c.opts.ID)
			}
		// One that was found at a seed says nothing about the majority of the first voters.
		case (s.bootstraps || s.blank) && lists(c.opts.Peers, p.ID):
			n.either[p.ID] = true
			if s.blank {
				n.blank[p.ID] = true
			}
			if s.bootstraps {
				n.fresh[p.ID] = s.disk
			}
		}
	}
	return n
}

// bootstrapOrJoin finds out what an empty directory means, and acts on it.
func (c *Coordinator) bootstrapOrJoin() error {
	n := c.collectReport()
	if c.readmits() {
		if err := c.sawCluster(n.generation); err != nil {
			return err
		}
	}
	all, ready := len(c.opts.Peers), len(n.fresh)
	if n.belongs || ready <= all/2 {
		c.enough = time.Time{}
	}
	switch {
	case n.belongs && (c.readmits() || c.idNamesDisk()):
		return c.requestAdmission(n.lost != nil)
	case n.lost != nil:
		return n.lost
	case n.belongs:
		return c.requestJoin()
	case c.idNamesDisk(), !c.storedID(seenKey).IsZero() && len(n.either) < all:
		return errors.New("waiting for all peers, because one may have the log of a cluster")
	case !c.life().May().Has(membership.Found) || !c.isFirstVoter() || ready <= all/2:
		return errors.New("a majority of the first voters has to be up to bootstrap a cluster")
	case n.opening && c.opts.StandBy: // a host may be taking over the data of a standalone node
		return errors.New("waiting for a peer that is opening its directory")
	case len(n.blank) == 0 && ready < all && c.othersCome():
		return errors.New("waiting a moment for the rest of the first voters")
	}
	return c.bootstrap(n)
}

// bootstrap starts a new cluster, with the fresh voters of a report as companions.
func (c *Coordinator) bootstrap(n peerReport) error {
	if err := c.checkName(); err != nil {
		return err
	}
	for id, disk := range n.fresh {
		if err := c.store.Set([]byte(companionKey+id), disk[:]); err != nil {
			return fmt.Errorf("note with whom it bootstraps: %w", err)
		}
	}
	written, err := c.raft().Bootstrap(c.ctx, firstServers(c.opts.Peers))
	if err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	absent := slices.DeleteFunc(slices.Clone(c.opts.Peers),
		func(p Peer) bool { return n.either[p.ID] })
	if written && len(absent) > 0 {
		c.log.Warn("this voter bootstraps a new, empty cluster, although a peer that did not "+
			"answer may have the data of an earlier one; to rule that out, set "+
			"consensus.Options.Returning",
			"voters", peerNames(absent))
	}
	c.evidence.noteLoss(nil)
	c.layer.Admit()
	return nil
}

var errClusterName = fmt.Errorf("%w: no cluster is bootstrapped with this name", cluster.ErrInvalid)

// checkName refuses to bootstrap a cluster with a ClusterID or a voter's ID that people would
// confuse with others. A cluster that an earlier release bootstrapped keeps its names.
func (c *Coordinator) checkName() error {
	for _, p := range c.opts.Peers {
		if err := names.Check(p.ID); err != nil {
			return fmt.Errorf("%w in Options.Peers: %w", errClusterName, err)
		}
	}
	t, ok := c.opts.Transport.(transport.Clustered)
	if !ok {
		return nil
	}
	if err := names.Check(t.ClusterID()); err != nil {
		return fmt.Errorf("%w as ClusterID: %w", errClusterName, err)
	}
	return nil
}

// othersCome reports whether to wait for the rest of the first voters before it bootstraps the
// cluster. Hosts that are started together should all have their vote from the beginning.
func (c *Coordinator) othersCome() bool {
	if c.enough.IsZero() {
		c.enough = time.Now()
	}
	return time.Since(c.enough) < c.stepTimeout()
}

// checkFindable refuses to run a recovered stand-in. Empty peers ask only each other, and would
// bootstrap a second cluster.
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
