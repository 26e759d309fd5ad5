package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
)

// Above the floor, the feature level rises when all nodes and voters have told the current leader
// that they know the new level: nodes by Know, voters when they introduce themselves. The leader
// keeps that in memory. After a change of leader they report it again.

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
	return l.ctl.Know(l.c.fsm.latest(), node, inc, level, l.c.clock.Now())
}

func (l *leadership) voterKnows(id string, level uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.knows[id] = level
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
		if p.ID != l.c.opts.ID && l.knows[p.ID] < level {
			lacking = append(lacking, p.ID)
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%w: voters %q have not said that they know level %d; upgrade them, "+
			"remove those that are gone, and try again", cluster.ErrFeatureLevel, lacking, level)
	}
	return nil
}
