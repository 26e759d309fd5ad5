package node

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

func (n *Node) forwardWrite(
	ctx context.Context, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	i := n.routes.Load().apart(ops)
	if i > 0 {
		i = n.latestRoutes().apart(ops)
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
	e.bool(o.Local)
	e.u8(o.hops + 1)
	e.shortOps(ops, o.try != nil) // a try needs the same level
	if o.try != nil {
		e.try(o.try)
	}
	if o.Request != nil {
		e.request(o.Request)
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
	v := a.version()
	if q != nil && (err == nil || len(a.b) > 0) { // a node that is closing answers without the results
		q.Sum, q.Refused, q.wanted = int64(a.u64()), int(a.u16()), int64(a.u64())
	}
	if derr := a.end(); derr != nil {
		return cluster.Version{}, kverr.Both(kverr.ErrUnconfirmed, derr)
	}
	return v, err
}

func (n *Node) answerWrite(ctx context.Context, d *decoder, e *encoder) error {
	o := WriteOptions{Local: d.bool(), hops: d.u8()}
	ops := d.ops()
	t := tryPool.Get().(*try)
	defer t.release()
	if d.try(t, &o); len(d.b) > 0 {
		o.Request = d.request()
	}
	if err := d.end(); err != nil {
		return err
	}
	v, err := n.Write(ctx, ops, o)
	e.outcome(err)
	e.version(v)
	if q := o.Request; q != nil {
		e.u64(uint64(q.Sum))
		e.u16(uint16(q.Refused))
		e.u64(uint64(q.wanted))
	}
	return nil
}

// request encodes what a primary needs to know of a Request. It follows the operations.
func (e *encoder) request(q *Request) {
	e.u8(uint8(q.Source))
	e.bool(q.sent)
	e.id(q.name)
	e.u64(q.hash)
	e.version(q.tried)
}

func (d *decoder) request() *Request {
	q := &Request{Source: IDSource(d.u8()), sent: d.bool(), name: d.id(), hash: d.u64(),
		tried: d.version()}
	if q.Source > GivenID || q.hasID() != q.leavesReceipt() {
		d.fail("unknown kind of request ID")
	}
	return q
}
