package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/transport"
)

// Generations keep two clusters apart, but a first voter has none until its first leader has drawn
// one. If two emptied hosts bootstrap a cluster, and the survivor of the old one returns in that
// moment, Raft would take all three for one cluster and mix their logs. So each end checks the
// other's disk. A first voter without a generation talks only to disks that it came to know while
// they had none either, and to the generation of such a disk. A voter with a generation refuses a
// peer without one if it knows that node by another disk.

// fellowKey is followed by a voter's ID. It holds the disk with which that voter first connected,
// while neither of the two had a generation.
const fellowKey = "hessonite/fellow/"

// seenKey holds the generation of a cluster that this voter saw while it had no state. With
// Options.Returning it holds a random one.
var seenKey = []byte("hessonite/seen")

var errUnknownPeer = errors.New("not a disk with which this voter bootstrapped its cluster")

// firstDisk returns the disk of a node whose server ID names none, or zero if it is not known.
func (c *Coordinator) firstDisk(id string) cluster.ID {
	return cmp.Or(c.recordedDisk(id), c.storedID([]byte(fellowKey+id)),
		c.storedID([]byte(companionKey+id)))
}

// bootstrapping reports whether this voter has bootstrapped a cluster, and does not know its
// generation yet.
func (c *Coordinator) bootstrapping() bool {
	return c.store != nil && c.hasState() && c.fsm.current().IsZero() && !c.idNamesDisk() &&
		c.storedID([]byte(companionKey+c.opts.ID)) == c.disk()
}

// authorize decides on a connection of Raft's with a peer of the given generation.
func (c *Coordinator) authorize(ctx context.Context, p transport.Peer, theirs cluster.ID) error {
	id := string(p.ID)
	bootstrapping := c.bootstrapping()
	if c.store == nil || !bootstrapping && !theirs.IsZero() {
		return nil
	}
	s, err := fanout.First(ctx, c.addresses(p),
		func(ctx context.Context, at transport.Peer) (probeAnswer, error) {
			return c.probe(ctx, Peer{id, at.Addr}, false)
		}, func(probeAnswer) {})
	switch known := c.firstDisk(id); {
	case err != nil:
		return err
	case known == s.disk, known.IsZero() && !bootstrapping:
		return nil
	case known.IsZero() && theirs.IsZero():
		return c.store.Set([]byte(fellowKey+id), s.disk[:])
	case known.IsZero() && c.knowsDiskIn(theirs):
		return nil
	}
	return fmt.Errorf("voter %q: %w", id, errUnknownPeer)
}

// knowsDiskIn reports whether a disk that this first voter knows has said that it is in generation
// g.
func (c *Coordinator) knowsDiskIn(g cluster.ID) bool {
	for p, v := range c.probes.latest() {
		if v.err == nil && v.generation == g && !v.disk.IsZero() && v.disk == c.firstDisk(p.ID) {
			return true
		}
	}
	return false
}

// bootstrapDoubt explains why this first voter stays away from a cluster that it sees, or returns
// nil.
func (c *Coordinator) bootstrapDoubt() error {
	if !c.bootstrapping() {
		return nil
	}
	for p, v := range c.probes.latest() {
		if v.err == nil && !v.generation.IsZero() && !c.knowsDiskIn(v.generation) {
			return fmt.Errorf("voter %q cannot tell whether %q belongs to its own cluster "+
				"(start a voter with which it bootstrapped, or replace it)", c.opts.ID, p.ID)
		}
	}
	return nil
}

// blankDisks returns the disks of the other first voters, if all of them answer with the same
// Peers, and no voter has more than the first entry. Otherwise it returns nil.
func (c *Coordinator) blankDisks() map[string]cluster.ID {
	if !c.bootstrapping() || c.raft().LastIndex() != 1 || len(c.OtherLists()) > 0 {
		return nil
	}
	answers, disks := c.probes.latest(), map[string]cluster.ID{}
	for _, server := range c.raft().Servers() {
		id := server.ID.Node()
		if s, answered := answerOf(answers, id); answered && (s.blank || s.bootstraps) {
			disks[id] = s.disk
		} else if id != c.opts.ID {
			return nil
		}
	}
	delete(disks, c.opts.ID)
	return disks
}

// renewCompanions lets a bootstrap go on whose voters have lost their disks before the first
// election. Those that are left would refuse the new disks for ever. It waits until no vote of a
// former disk can be under way.
func (c *Coordinator) renewCompanions() error {
	disks := c.blankDisks()
	if disks == nil || !maps.Equal(disks, c.blank) {
		c.blank, c.blankSince = disks, time.Now()
	}
	if time.Since(c.blankSince) < c.stepTimeout() {
		return nil
	}
	for id, disk := range disks {
		for _, prefix := range []string{fellowKey, companionKey} {
			if key := []byte(prefix + id); c.storedID(key) != disk {
				if err := c.store.Set(key, disk[:]); err != nil {
					return fmt.Errorf("note with whom it bootstraps: %w", err)
				}
			}
		}
	}
	return nil
}

// leftOut reports whether this first voter has heard nothing for a while from a cluster that
// exists. It then comes in as an empty disk does.
func (c *Coordinator) leftOut() bool {
	exists := false
	if c.readmits() && c.fsm.current().IsZero() && !c.inTouch() {
		for _, v := range c.probes.latest() {
			exists = exists || v.err == nil && !v.generation.IsZero()
		}
	}
	if !exists || c.alone.IsZero() {
		c.alone = time.Now()
	}
	return time.Since(c.alone) >= c.stepTimeout()
}

// sawCluster notes on the disk that a cluster exists. Two emptied hosts must not bootstrap a
// cluster when the survivor is stopped for Recover.
func (c *Coordinator) sawCluster(g cluster.ID) error {
	if g.IsZero() || !c.storedID(seenKey).IsZero() {
		return nil
	}
	if err := c.store.Set(seenKey, g[:]); err != nil {
		return fmt.Errorf("note that a cluster exists: %w", err)
	}
	return nil
}
