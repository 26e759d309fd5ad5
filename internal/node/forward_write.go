package node

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
)

func (n *Node) forwardWrite(ctx context.Context, ops []Op, o WriteOptions) (cluster.Version, error) {
	i := n.routes.Load().apart(ops)
	if i > 0 {
		i = n.latestRoutes().apart(ops)
	}
	if i > 0 {
		return cluster.Version{}, fmt.Errorf("%w: slots %d and %d; give the keys one {tag}",
			ErrCrossGroup, ops[0].slot, ops[i].slot)
	}
	t, err := n.forwardTo(ops[0].slot, o.hops, o.LocalOnly)
	if err != nil {
		return cluster.Version{}, err
	}
	e := newRequest(opsSize(ops) + opWire*len(ops))
	e.bool(o.Local)
	e.u8(o.hops + 1)
	e.ops(ops)
	d, err := n.call(ctx, t, reqWrite, e)
	defer d.release()
	if !d.came {
		return cluster.Version{}, err
	}
	return d.written(err)
}

// written returns the outcome of a write from its answer. An answer that does not decode may have
// said anything, so the write is unconfirmed.
func (a *answered) written(err error) (cluster.Version, error) {
	v := a.version()
	if derr := a.end(); derr != nil {
		return cluster.Version{}, both(ErrUnconfirmed, derr)
	}
	return v, err
}

func (n *Node) answerWrite(ctx context.Context, d *decoder, e *encoder) error {
	o := WriteOptions{Local: d.bool(), hops: d.u8()}
	ops := d.ops()
	if err := d.end(); err != nil {
		return err
	}
	v, err := n.Write(ctx, ops, o)
	e.outcome(err)
	e.version(v)
	return nil
}
