package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// Generations keep two clusters apart, but a founder has none until its first leader has drawn one.
// If two emptied hosts found a cluster, and the survivor of the old one returns in that moment,
// Raft would take all three for one cluster and mix their logs. So with Options.Readmit, a founder
// without a generation talks only to disks that it came to know while they had none either.

// fellowKey is followed by a voter's ID. It holds the disk with which that voter first connected,
// while neither of the two had a generation.
const fellowKey = "hessonite/fellow/"

// seenKey holds the generation of a cluster that this voter saw while it had no state.
var seenKey = []byte("hessonite/seen")

var errStranger = errors.New("not a disk with which this voter founded its cluster")

// firstDisk returns the disk of a node whose seat names none, or zero if it is not known.
func (c *Coordinator) firstDisk(id string) cluster.ID {
	return cmp.Or(c.met(id), c.kept([]byte(fellowKey+id)), c.kept([]byte(companionKey+id)))
}

// vouch decides on a connection of Raft's with a peer of the given generation.
func (c *Coordinator) vouch(ctx context.Context, p transport.Peer, theirs cluster.ID) error {
	id := string(p.ID)
	founding := c.fsm.current().IsZero() && !c.seated() &&
		c.kept([]byte(companionKey+c.opts.ID)) == c.disk
	if !c.readmits() || !founding && !theirs.IsZero() {
		return nil
	}
	s, err := anywhere(ctx, c.places(p),
		func(ctx context.Context, at transport.Peer) (standing, error) {
			return c.visit(ctx, Peer{id, at.Addr}, false)
		}, func(standing) {})
	switch known := c.firstDisk(id); {
	case errors.Is(err, ErrProtocol): // the first release does not tell its disk
		return nil
	case err != nil:
		return err
	case known == s.disk, known.IsZero() && !founding:
		return nil
	case known.IsZero() && theirs.IsZero():
		return c.store.Set([]byte(fellowKey+id), s.disk[:])
	}
	return fmt.Errorf("voter %q: %w", id, errStranger)
}

// leftOut reports whether this founder has heard nothing for a while from a cluster that exists. It
// then comes in as an empty disk does.
func (c *Coordinator) leftOut() bool {
	exists := false
	if c.readmits() && c.fsm.current().IsZero() && !c.inTouch() {
		for _, v := range c.visits.latest() {
			exists = exists || v.err == nil && !v.generation.IsZero()
		}
	}
	if !exists || c.alone.IsZero() {
		c.alone = time.Now()
	}
	return time.Since(c.alone) >= c.patience()
}

// sawCluster notes that a cluster exists. With Options.Readmit the note is durable: two emptied
// hosts must not found a cluster when the survivor is stopped for Recover.
func (c *Coordinator) sawCluster(g cluster.ID) error {
	if g.IsZero() || !c.readmits() || !c.kept(seenKey).IsZero() {
		return nil
	}
	if err := c.store.Set(seenKey, g[:]); err != nil {
		return fmt.Errorf("note that a cluster exists: %w", err)
	}
	return nil
}
