package serve

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/transport"
)

// A request that need not wait is carried out by the goroutine that reads its stream. That costs
// less than handing it to a worker, and the answers to requests that came together leave together.
// This goroutine must never wait for another node, because all requests of the peer would wait
// too. So in every other case, faults included, a worker takes the request.

// quickValue is the largest value that is written at once, and the largest buffer that is kept for
// the next read.
const quickValue = 64 << 10

// blockSize is how much memory is allocated at a time for short answers.
const blockSize = 4 << 10

// atOnce holds the memory that the quick requests of one stream share.
type atOnce struct {
	srv   *Server
	value []byte
	write request.Try
	op    [1]request.Op
	block []byte // what no answer has used yet
}

// newAnswer is like the function newAnswer, but short answers share one allocation.
func (a *atOnce) newAnswer(id uint64, size int) codec.Encoder {
	need := answerSize + size
	if need > blockSize/8 {
		return newAnswer(id, size)
	}
	if len(a.block) < need {
		a.block = make([]byte, blockSize)
	}
	e := codec.Encoder{B: a.block[:0:need]}
	a.block = a.block[need:]
	e.U64(id)
	return e
}

// try returns the answer to a request, or else the job that a worker has to do for it.
func (a *atOnce) try(ctx context.Context, f transport.Frame) (transport.Frame, job, bool) {
	srv, j := a.srv, job{frame: f}
	h, err := decodeRequestHead(f.Head)
	s := srv.state.Serving.Load()
	if err != nil || s == nil || srv.disk != nil || srv.served.Refuses() ||
		srv.state.Routes.Load().Version < h.view {
		return transport.Frame{}, j, false
	}
	var e codec.Encoder
	switch d := (codec.Decoder{B: f.Body}); h.kind {
	case reqGet:
		e = a.get(ctx, s, h.id, &d)
	case reqWrite:
		e, j.appended = a.set(ctx, s, h.id, &d)
	}
	if e.B == nil {
		return transport.Frame{}, j, false
	}
	return answerFrame(&e), job{}, true
}

// get answers a read of a slot that this node serves, unless it asks for Linearizable or AtLeast.
func (a *atOnce) get(
	ctx context.Context, s *state.Ownership, id uint64, d *codec.Decoder,
) (e codec.Encoder) {
	o, key := request.ReadReadOptions(d), d.Bytes()
	if d.End() != nil || request.CheckKey(key) != nil || o.Linearizable || !o.AtLeast.IsZero() {
		return e
	}
	slot := cluster.KeySlot(key)
	if !s.Slots.Has(slot) {
		return e
	}
	it, err := a.srv.getHere(ctx, s, slot, key, a.value, o)
	if err != nil && err != kverr.ErrNotFound {
		return e
	}
	if err == nil && cap(it.Value) <= quickValue {
		a.value = it.Value[:0]
	}
	e = a.newAnswer(id, len(it.Value)+answerSize)
	if putOutcome(&e, err) {
		it.Key = nil
		request.PutItem(&e, &it)
	}
	return e
}

// appended is a write that is in the log, and could not be answered at once after all.
type appended struct {
	term *insync.Term
	lsn  cluster.LSN
	o    request.WriteOptions
	err  error // of the store
}

// set carries out a plain write that no replica has to acknowledge. If it returns neither an answer
// nor what it has appended, nothing has happened.
func (a *atOnce) set(
	ctx context.Context, s *state.Ownership, id uint64, d *codec.Decoder,
) (e codec.Encoder, w *appended) {
	srv, r := a.srv, s.Term
	o := request.WriteOptions{Local: d.Bool(), Hops: d.U8()}
	if !o.Local && !r.Solo.Load() || len(d.B) > quickValue || !srv.takesPlainWrites(s) {
		return e, nil
	}
	ops := request.ReadOpsInto(d, a.op[:])
	defer clear(a.op[:]) // it points into the frame
	if request.ReadTry(d, &a.write, &o); d.End() != nil || !isPlain(ops, o) || o.Hops == 0 ||
		request.CheckOps(ops, 0) != nil {
		return e, nil
	}
	lsn, err := srv.appendPlain(s, &ops[0], o.Try)
	if o.Try = nil; lsn == 0 { // the next request reuses its memory
		return e, nil
	}
	if err != nil || !o.Local && !r.Solo.Load() || !srv.lease.HeldBy(r) ||
		srv.stillEnough(r, o) != nil {
		return e, &appended{r, lsn, o, err}
	}
	e = a.newAnswer(id, 0)
	putOutcome(&e, nil)
	wire.PutVersion(&e, r.Version(lsn))
	return e, nil
}
