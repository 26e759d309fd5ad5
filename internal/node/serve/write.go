package serve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/record"
)

// Write carries out the operations in order, all or none, as one entry of the log. If the error is
// nil, they have happened, and the returned version is theirs. If the error matches ErrUnconfirmed,
// they may have happened; if the returned version is not zero, it is theirs in that case. After any
// other error they have not happened.
func (srv *Server) Write(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if err := request.CheckOps(ops, o.Request.ReceiptSize()); err != nil {
		return cluster.Version{}, err
	}
	if o.Request.HasID() && o.Hops == 0 && o.Run == nil {
		if err := o.Request.CheckID(ops); err != nil {
			return cluster.Version{}, err
		}
	}
	if len(ops) == 0 {
		return cluster.Version{}, nil
	}
	if o.Hops > 0 { // the sender has checked the level, and repeats the write if need be
		return srv.deliver(ctx, ops, o)
	}
	if gate, what := gateOf(ops, o.Request); what != "" {
		if err := srv.state.Need(ctx, gate, what); err != nil {
			return cluster.Version{}, o.Request.Failed(err)
		}
	}
	switch {
	case o.Request.HasID():
		return srv.writeExactlyOnce(ctx, ops, o)
	case o.Request == nil && !o.Local && feature.WriteIDs.OpenAt(srv.state.Routes.Load().Level):
		return writeThroughFailovers(ctx, srv, ops, o)
	}
	return srv.deliver(ctx, ops, o)
}

// gateOf names a part of a write that is behind a gate, or returns "" if there is none. The first
// such part is enough, because these gates open at the same level.
func gateOf(ops []request.Op, q *request.Request) (_ feature.Gate, what string) {
	for i := range ops {
		switch {
		case ops[i].Kind == request.OpAdd:
			return feature.Counters, "Add"
		case ops[i].Evictable:
			return feature.Eviction, "Evictable"
		}
	}
	if q != nil {
		return feature.Receipts, "Once"
	}
	return 0, ""
}

// deliver brings a write to its primary. It tries again only while it knows that nothing happened.
func (srv *Server) deliver(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if v, appended, err := writeShort(ctx, srv, ops, o); appended {
		return v, err
	}
	p := srv.newRequestRetry(o.Hops)
	if o.Try != nil {
		p.since = o.Try.Waiting
	}
	for {
		v, err := srv.tryWrite(ctx, &p, ops, o)
		if err == nil {
			return v, nil
		}
		if again, err := p.again(ctx, err); !again {
			return v, err
		}
	}
}

func (srv *Server) tryWrite(
	ctx context.Context, p *requestRetry, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	s := srv.state.Serving.Load()
	// A hand-over or a split holds writes.
	for s != nil && (!s.Write || !ownsAll(s.Writable, ops)) && ownsAll(s.Slots, ops) {
		if err := srv.waitServing(ctx, s); err != nil {
			return cluster.Version{}, err
		}
		s = srv.state.Serving.Load()
	}
	away := s == nil || !ownsAll(s.Slots, routedBy(ops, o.Run))
	if o.Hops == 0 && o.Request.HasID() {
		srv.prepareTry(o.Request, ops, away)
	}
	own := o.Hops == 0 && o.Try != nil // the tries of other nodes are passed on as they are
	switch {
	case away && own:
		return tryThere(ctx, p, ops, o)
	case away:
		p.away()
		if err := p.connect(ctx, ops[0].Slot, o.Hops); err != nil {
			return cluster.Version{}, err
		}
		return srv.forwardWrite(ctx, ops, o)
	case own:
		return tryHere(ctx, srv, s.Term, ops, o)
	}
	return srv.writeHere(ctx, s.Term, ops, o)
}

// waitServing waits until this node publishes a new ownership in the place of s. The term may know
// of the change earlier, but only what is published counts.
func (srv *Server) waitServing(ctx context.Context, s *state.Ownership) error {
	moved := srv.state.Moved.Wait()
	if srv.state.Serving.Load() != s {
		return nil
	}
	select {
	case <-moved:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func ownsAll(m *routing.SlotMap, ops []request.Op) bool {
	for i := range ops {
		if !m.Has(ops[i].Slot) {
			return false
		}
	}
	return true
}

// scratch is memory that one write needs besides its operations.
type scratch struct {
	recs    []record.Record
	one     [1]record.Record
	index   map[string]int   // of recs by key, in large batches
	need    int              // how many bytes the records took or needed
	request *request.Request // of the write; may be nil
	try     *request.Try     // likewise
	writer  conflict.Writer
	wait    *conflict.Wait // goes with errWaits
}

var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

func (sc *scratch) reset() {
	clear(sc.one[:])
	sc.recs, sc.index = sc.one[:0], nil
}

// add appends the record of an operation. of is the number of operations: an index is worth its
// cost only if there are many.
func (sc *scratch) add(r record.Record, of int) {
	if of > 16 {
		if sc.index == nil {
			sc.index = make(map[string]int, of)
		}
		sc.index[string(r.Key)] = len(sc.recs)
	}
	sc.recs = append(sc.recs, r)
}

// find returns the index of a key's record, or -1.
func (sc *scratch) find(key []byte) int {
	if sc.index != nil {
		if i, ok := sc.index[string(key)]; ok {
			return i
		}
		return -1
	}
	for i := range sc.recs {
		if bytes.Equal(sc.recs[i].Key, key) {
			return i
		}
	}
	return -1
}

// writeHere carries out operations on this node as primary.
func (srv *Server) writeHere(
	ctx context.Context, r *insync.Term, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if err := ctx.Err(); err != nil {
		return cluster.Version{}, err
	}
	if err := srv.enoughMembers(ctx, r); err != nil {
		return cluster.Version{}, err
	}
	if o.Try.Repeated() && r.MayMissATail() {
		return cluster.Version{}, errUnheard
	}
	if l := r.WriteLimit.Load(); l != nil {
		if err := l.Wait(ctx, opsSize(ops)); err != nil {
			return cluster.Version{}, err
		}
	}
	sc := scratchPool.Get().(*scratch)
	sc.request, sc.try, sc.writer.Run = o.Request, o.Try, o.Run
	lsn, seen, err := srv.appendInTurn(ctx, r, ops, sc)
	sc.reset()
	sc.request, sc.try, sc.writer, sc.wait = nil, nil, conflict.Writer{}, nil
	scratchPool.Put(sc)
	switch {
	case lsn > 0:
		return srv.concludeWrite(ctx, r, lsn, o, err)
	case err == nil:
		return srv.confirmUnchanged(ctx, r, seen, o)
	case errors.Is(err, kverr.ErrFull):
		return cluster.Version{}, nameReceipts(err, srv.engine.Stats().Receipts)
	case errors.Is(err, replog.ErrMisplaced):
		return r.Version(srv.ring.Last()), err
	case request.IsRefusal(err):
		// This answer tells what a key holds, or that it holds nothing. So it has to be as reliable
		// as a linearizable read.
		if werr := srv.lease.Confirm(ctx, r, seen); werr != nil {
			// Whatever the key holds, nothing was written.
			return cluster.Version{}, cmp.Or(kverr.Without(werr, kverr.ErrUnconfirmed),
				kverr.ErrFenced)
		}
		return cluster.Version{}, err
	}
	return cluster.Version{}, err
}

// concludeWrite answers a write that is in the log at lsn. failed is the error of this node's store
// if that could not apply it. Replicas may have the write all the same.
func (srv *Server) concludeWrite(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.WriteOptions, failed error,
) (cluster.Version, error) {
	if failed != nil {
		return r.Version(lsn), kverr.Both(kverr.ErrUnconfirmed, failed)
	}
	v, err := srv.confirmWritten(ctx, r, lsn, o)
	if err != nil {
		err = srv.outlastFence(ctx, r, lsn, o, err)
	}
	return v, err
}

// confirmUnchanged answers a write that had nothing to append: it changes nothing, or an earlier
// try has done it. The version is that of the newest record that was looked at.
func (srv *Server) confirmUnchanged(
	ctx context.Context, r *insync.Term, seen cluster.LSN, o request.WriteOptions,
) (v cluster.Version, err error) {
	if seen > 0 {
		v = insync.VersionAt(srv.engine, r, seen)
	}
	if err := srv.lease.Confirm(ctx, r, seen); err != nil ||
		!o.Request.HasID() && !o.Try.Repeated() {
		return v, err
	}
	return v, srv.stillEnough(r, o)
}

// confirmWritten answers a write that was appended at lsn. atOnce.set answers without it if it sees
// that nothing here would wait or fail, so a new condition belongs there too.
func (srv *Server) confirmWritten(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.WriteOptions,
) (cluster.Version, error) {
	v := r.Version(lsn)
	if err := srv.acknowledge(ctx, r, lsn, o); err != nil {
		return v, err
	}
	if !srv.lease.HeldBy(r) && lsn > r.DrainedTo() {
		return v, kverr.Both(kverr.ErrUnconfirmed, kverr.ErrFenced)
	}
	return v, srv.stillEnough(r, o)
}

// stillEnough returns an error if the in-sync set has become too small while a write waited.
func (srv *Server) stillEnough(r *insync.Term, o request.WriteOptions) error {
	if !o.Local && !srv.cfg.Enough(r.Copies(srv.cfg.Hosted)) {
		return kverr.Both(kverr.ErrUnconfirmed, kverr.ErrNotEnoughReplicas)
	}
	return nil
}

// acknowledge waits until every member that must have the record has it. The caller checks the
// lease afterwards: if the process was stopped for longer than the lease, it can notice only then.
func (srv *Server) acknowledge(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.WriteOptions,
) error {
	if o.Local {
		return r.WaitHere(ctx, lsn)
	}
	return r.Wait(ctx, lsn)
}

func opsSize(ops []request.Op) int {
	size := 0
	for i := range ops {
		size += len(ops[i].Key) + len(ops[i].Value) + record.HeaderSize
	}
	return size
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
