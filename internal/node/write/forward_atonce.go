package write

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
)

// atOnce carries out the writes of one stream that need not wait. They share its memory.
type atOnce struct {
	srv *Server
	try request.Try
	op  [1]request.Op
}

// set carries out a plain write that no replica has to acknowledge.
func (a *atOnce) set(
	_ context.Context, s *state.Ownership, d *codec.Decoder, q *forward.Quick,
) forward.Rest {
	srv, r := a.srv, s.Term
	o := request.WriteOptions{Local: d.Bool(), Hops: d.U8()}
	if !needsNoWait(r, o) || !r.HasRoom() || len(d.B) > forward.QuickBytes ||
		!srv.takesPlainWrites(s) {
		return nil
	}
	ops := request.ReadOpsInto(d, a.op[:])
	defer clear(a.op[:]) // it points into the frame
	request.ReadTry(d, &a.try, &o)
	if d.End() != nil || !isPlain(ops, o) || o.Hops == 0 ||
		request.CheckOps(ops, 0) != nil {
		return nil
	}
	lsn, err := srv.appendPlain(s, &ops[0], o.Try)
	o.Try = nil // the next request reuses its memory
	if lsn == 0 {
		return nil
	}
	r.Appended(lsn, opsSize(ops))
	if err != nil || !needsNoWait(r, o) || srv.stillEntitled(r, lsn, o) != nil {
		return srv.answerLater(r, lsn, o, err)
	}
	e := q.Answer(0)
	forward.PutOutcome(e, nil)
	wire.PutVersion(e, r.Version(lsn))
	return nil
}

// answerLater has a worker call answerAppended.
func (srv *Server) answerLater(
	r *insync.Term, lsn cluster.LSN, o request.WriteOptions, failed error,
) forward.Rest {
	return func(ctx context.Context, e *codec.Encoder) {
		v, err := srv.answerAppended(ctx, r, lsn, o, failed)
		forward.PutOutcome(e, err)
		wire.PutVersion(e, v)
	}
}
