package write

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
)

func (srv *Server) forwardWrite(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	i := firstApart(srv.state.Routes.Load(), routedBy(ops, o.Run))
	if i > 0 {
		i = firstApart(srv.state.LatestRoutes(), ops)
	}
	if i > 0 {
		return cluster.Version{}, crossGroup(ops, i)
	}
	t, err := srv.peers.Target(ops[0].Slot, o.Hops, o.LocalOnly)
	if err != nil {
		return cluster.Version{}, err
	}
	d, err := srv.peers.CallWrite(ctx, t, forward.Write, ClaimOf(ops, o),
		func() *codec.Encoder { return encodeWrite(ops, o) })
	defer d.Release()
	if !d.Came {
		return cluster.Version{}, err
	}
	return readWritten(&d.Decoder, err, o.Request)
}

func encodeWrite(ops []request.Op, o request.WriteOptions) *codec.Encoder {
	e := forward.NewRequest(opsSize(ops) + request.OpSize*len(ops))
	e.Bool(o.Local)
	e.U8(o.Hops + 1)
	request.PutShortOps(e, ops, o.Try != nil)
	if o.Try != nil {
		request.PutTry(e, o.Try)
	}
	if o.Request != nil {
		request.Put(e, o.Request)
	}
	if o.Run != nil {
		request.PutRun(e, o.Run)
	}
	return e
}

// readWritten returns the outcome of a write from its answer. An answer that does not decode may
// have said anything, so the write is unconfirmed.
func readWritten(a *codec.Decoder, err error, q *request.Request) (cluster.Version, error) {
	v := wire.ReadVersion(a)
	// A node that is closing answers without the results.
	if q != nil && (err == nil || len(a.B) > 0) {
		q.Sum = int64(a.U64())
		q.Refused = int(a.U16())
		q.Wanted = int64(a.U64())
	}
	if derr := a.End(); derr != nil {
		return cluster.Version{}, kverr.Both(kverr.ErrUnconfirmed, derr)
	}
	return v, err
}

func (srv *Server) answerWrite(
	ctx context.Context, _ forward.Kind, d *codec.Decoder, e *codec.Encoder,
) error {
	o := request.WriteOptions{Local: d.Bool(), Hops: d.U8()}
	ops := request.ReadOps(d)
	t := request.NewTry()
	defer t.Release()
	request.ReadTry(d, t, &o)
	if len(d.B) > 0 {
		o.Request = request.Read(d)
	}
	if len(d.B) > 0 && o.Request.HasID() {
		run := request.ReadRun(d)
		o.Run = &run
	}
	if err := d.End(); err != nil {
		return err
	}
	v, err := srv.Write(ctx, ops, o)
	forward.PutOutcome(e, err)
	wire.PutVersion(e, v)
	if q := o.Request; q != nil {
		e.U64(uint64(q.Sum))
		e.U16(uint16(q.Refused))
		e.U64(uint64(q.Wanted))
	}
	return nil
}

// firstApart returns the index of the first operation whose slot is served elsewhere than that of
// ops[0], or 0 if there is none.
func firstApart(r *routing.Routes, ops []request.Op) int {
	first, _ := r.To(ops[0].Slot)
	return max(0, slices.IndexFunc(ops, func(op request.Op) bool {
		t, _ := r.To(op.Slot)
		return t != first
	}))
}

// crossGroup returns the error of a write whose operation i is in another group than its first.
func crossGroup(ops []request.Op, i int) error {
	advice := "give the keys one {tag}, or use Transact"
	if slices.ContainsFunc(ops, func(op request.Op) bool { return op.IsGuard() }) {
		advice += ", where a lock needs GuardTx"
	}
	return fmt.Errorf("%w: %.64q is in slot %d, and %.64q in slot %d; %s", kverr.ErrCrossGroup,
		ops[0].Key, ops[0].Slot, ops[i].Key, ops[i].Slot, advice)
}
