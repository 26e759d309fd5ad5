package node

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
)

func (n *Node) forwardWrite(
	ctx context.Context, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	i := firstApart(n.state.Routes.Load(), ops)
	if i > 0 {
		i = firstApart(n.state.LatestRoutes(), ops)
	}
	if i > 0 {
		return cluster.Version{}, fmt.Errorf("%w: slots %d and %d; give the keys one {tag}",
			kverr.ErrCrossGroup, ops[0].slot, ops[i].slot)
	}
	t, err := n.forwardTo(ops[0].slot, o.hops, o.LocalOnly)
	if err != nil {
		return cluster.Version{}, err
	}
	e := newRequest(opsSize(ops) + opWire*len(ops))
	e.Bool(o.Local)
	e.U8(o.hops + 1)
	putShortOps(e, ops, o.try != nil) // a try needs the same level
	if o.try != nil {
		putTry(e, o.try)
	}
	if o.Request != nil {
		putRequest(e, o.Request)
	}
	d, err := n.call(ctx, t, reqWrite, e)
	defer d.release()
	if !d.came {
		return cluster.Version{}, err
	}
	return d.written(err, o.Request)
}

// written returns the outcome of a write from its answer. An answer that does not decode may have
// said anything, so the write is unconfirmed.
func (a *answered) written(err error, q *Request) (cluster.Version, error) {
	v := wire.ReadVersion(&a.Decoder)
	if q != nil && (err == nil || len(a.B) > 0) { // a node that is closing answers without the results
		q.Sum, q.Refused, q.wanted = int64(a.U64()), int(a.U16()), int64(a.U64())
	}
	if derr := a.End(); derr != nil {
		return cluster.Version{}, kverr.Both(kverr.ErrUnconfirmed, derr)
	}
	return v, err
}

func (n *Node) answerWrite(ctx context.Context, d *codec.Decoder, e *codec.Encoder) error {
	o := WriteOptions{Local: d.Bool(), hops: d.U8()}
	ops := readOps(d)
	t := tryPool.Get().(*try)
	defer t.release()
	if readTry(d, t, &o); len(d.B) > 0 {
		o.Request = readRequest(d)
	}
	if err := d.End(); err != nil {
		return err
	}
	v, err := n.Write(ctx, ops, o)
	putOutcome(e, err)
	wire.PutVersion(e, v)
	if q := o.Request; q != nil {
		e.U64(uint64(q.Sum))
		e.U16(uint16(q.Refused))
		e.U64(uint64(q.wanted))
	}
	return nil
}

// putRequest encodes what a primary needs to know of a Request. It follows the operations.
func putRequest(e *codec.Encoder, q *Request) {
	e.U8(uint8(q.Source))
	e.Bool(q.sent)
	e.ID(q.name)
	e.U64(q.hash)
	wire.PutVersion(e, q.tried)
}

func readRequest(d *codec.Decoder) *Request {
	q := &Request{Source: IDSource(d.U8()), sent: d.Bool(), name: d.ID(), hash: d.U64(),
		tried: wire.ReadVersion(d)}
	if q.Source > GivenID || q.hasID() != q.leavesReceipt() {
		d.Fail("unknown kind of request ID")
	}
	return q
}
