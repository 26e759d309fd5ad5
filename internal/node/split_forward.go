package node

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/routing"
)

// forwardSplit asks the primary of a group to split it, and waits for the outcome up to timeout.
// The request is sent once.
func (op *operator) forwardSplit(
	ctx context.Context, g cluster.Group, plan cluster.SplitPlan, timeout time.Duration,
) (cluster.GroupID, error) {
	b, err := cluster.EncodeCommand(cluster.PlanSplit{On: g.On(), Plan: plan})
	if err != nil {
		return cluster.GroupID{}, kverr.Both(kverr.ErrInvalid, err)
	}
	e := forward.NewRequest(len(b))
	e.Bytes(b)
	ctx, cancel := op.cfg.WithTimeout(ctx, timeout)
	defer cancel()
	v := op.coord.View()
	op.state.CatchUp(ctx, v.Version) // only a primary that the routes name is dialled
	to := routing.Target{Group: g.ID, Node: g.Primary.Node, Addr: v.Nodes[g.Primary.Node].Addr}
	d, err := op.Peers.Call(ctx, to, forward.Split, e)
	defer d.Release()
	switch {
	case d.Came:
		return readSplitOutcome(&d.Decoder, to.Node, err)
	case !errors.Is(err, kverr.ErrNoPrimary):
		err = kverr.Both(kverr.ErrUnconfirmed, err)
	}
	return cluster.GroupID{}, kverr.InOp("split", to.Node, err)
}

// readSplitOutcome decodes what follows the error, or the lack of one, in the answer to a split.
func readSplitOutcome(
	d *codec.Decoder, peer cluster.NodeID, err error,
) (id cluster.GroupID, _ error) {
	if err == nil {
		id = d.ID()
	} else if len(d.B) > 0 { // a node that is closing gives no hint
		err = &kverr.OpError{Op: "split", Peer: peer, Err: err, Hint: d.Text(), Heals: d.Bool()}
	}
	if bad := d.End(); bad != nil {
		return cluster.GroupID{}, kverr.Both(kverr.ErrUnconfirmed, bad)
	}
	return id, err
}

func readSplitRequest(d *codec.Decoder) (cluster.PlanSplit, error) {
	c, err := cluster.DecodeCommand(d.Bytes())
	p, ok := c.(cluster.PlanSplit)
	if err != nil || !ok {
		d.Fail("no plan of a split")
	}
	return p, d.End()
}

func (op *operator) answerSplit(
	ctx context.Context, _ forward.Kind, d *codec.Decoder, e *codec.Encoder,
) error {
	p, err := readSplitRequest(d)
	if err != nil {
		return err
	}
	id, err := op.splitHere(ctx, p.Group, p.Plan)
	if why, failed := errors.AsType[*kverr.OpError](kverr.InOp("split", "", err)); failed {
		forward.PutOutcome(e, why.Err)
		e.Text(why.Hint)
		e.Bool(why.Heals)
		return nil
	}
	forward.PutOutcome(e, nil)
	e.ID(id)
	return nil
}
