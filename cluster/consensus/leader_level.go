package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
)

// The feature level rises when all nodes and voters have told the current leader that they know the
// new level: nodes by Know, voters when they introduce themselves. The leader keeps that in memory.
// After a change of leader they report it again.

// Know implements cluster.Knower.
func (c *Coordinator) Know(ctx context.Context, node cluster.NodeID, inc cluster.Incarnation,
	level uint32) error {
	body := binary.AppendUvarint(binary.AppendUvarint(appendText(nil, string(node)), uint64(inc)),
		uint64(level))
	_, err := c.ask(ctx, wire.AskLevel, body,
		func(l *leadership) ([]byte, error) { return nil, l.nodeKnows(body) })
	return err
}

func (l *leadership) nodeKnows(body []byte) error {
	r := &codec.Decoder{B: body}
	node, inc := cluster.NodeID(r.TextUpTo(cluster.MaxNodeID)), cluster.Incarnation(r.Uvarint())
	level := uint32(min(r.Uvarint(), math.MaxUint32))
	if err := wire.End(r); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.heard()
	return l.ctl.Know(l.c.fsm.latest(), node, inc, level, l.c.clock.Now())
}

// raiseLevel gives a new cluster its first feature level, as soon as all have reported that they
// know it. It returns when to look again. In an upgraded cluster, an operator raises the level,
// because afterwards there is no way back to the old release.
func (l *leadership) raiseLevel(v cluster.View, now time.Duration) time.Duration {
	if v.Level >= l.c.settledLevel() || !l.c.isYoung() {
		return cluster.Never
	}
	if l.reported.Swap(false) || now >= l.raise {
		ctx, cancel := context.WithTimeout(l.ctx, l.c.stepTimeout())
		defer cancel()
		// The command is refused until all know the level.
		_, _ = l.propose(ctx, cluster.SetLevel{Level: l.firstLevel()})
		l.raise = now + l.c.opts.Cluster.Lease
	}
	return l.raise
}

// settledLevel returns the level from which a cluster no longer counts as new. A cluster that the
// previous release has bootstrapped stays young (isYoung), and is at that release's level.
func (c *Coordinator) settledLevel() uint32 { return min(c.opts.level, cluster.GrowthLevel) }

// firstLevel returns the level for a new cluster. Voters of the previous release may be among its
// first voters, and must not keep it at level 0.
func (l *leadership) firstLevel() uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	level := l.c.opts.level
	for _, known := range l.knows {
		level = min(level, max(known, cluster.GrowthLevel))
	}
	return level
}

// levelIsDue reports whether this is a new cluster that has yet to raise its feature level.
func (c *Coordinator) levelIsDue() bool {
	return c.fsm.latest().Level < c.settledLevel() && (c.isYoung() || c.fsm.current().IsZero())
}

// isYoung reports whether no older release has ever decided anything in this cluster.
func (c *Coordinator) isYoung() bool {
	g := c.young.Load()
	return g != nil && *g == c.fsm.current()
}

// keepYoung stores that no older release has decided anything in generation g. The first leader
// knows it, and the voters tell each other. The log does not show it: it looks the same in an
// upgraded cluster.
func (c *Coordinator) keepYoung(g cluster.ID) error {
	if c.store != nil {
		if err := c.store.Set(youngKey, g[:]); err != nil {
			return fmt.Errorf("note that the cluster is new: %w", err)
		}
	}
	c.young.Store(&g)
	return nil
}

func (l *leadership) voterKnows(id string, level uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.knows[id] = level
	l.heard()
}

// heard makes raiseLevel try again at once, because the report may be the last one that was
// missing. Calls such as Add wait for the level, and a node that dies first would hold it back.
func (l *leadership) heard() {
	l.reported.Store(true)
	l.look()
}

// yetToCome reports whether a first voter of a new cluster has never been seen. With
// Options.Readmit, the level does not wait for it: it has no state, so it has to ask the leader to
// let it in, who refuses a program that is too old.
func (c *Coordinator) yetToCome(id string) bool {
	return c.readmits() && c.isYoung() && c.fsm.latest().Level == 0 && c.firstDisk(id).IsZero()
}

// permitLevel refuses a feature level that some voter may not know: that voter would skip what it
// cannot read.
func (l *leadership) permitLevel(level uint32) error {
	if own := l.c.opts.level; level > own {
		return fmt.Errorf("%w: this program knows level %d at most, not %d",
			cluster.ErrFeatureLevel, own, level)
	}
	list := l.c.configuration()
	l.mu.Lock()
	defer l.mu.Unlock()
	var lacking []string
	for _, p := range list {
		known, reported := l.knows[p.ID]
		if p.ID != l.c.opts.ID && known < level && (reported || !l.c.yetToCome(p.ID)) {
			lacking = append(lacking, p.ID)
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%w: voters %q have not said that they know level %d; upgrade them, "+
			"remove those that are gone, and try again", cluster.ErrFeatureLevel, lacking, level)
	}
	return nil
}
