package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/record"
)

// Limits of one write, the same for every engine and node.
const (
	MaxBatchOps   = 8192
	MaxBatchBytes = 1 << 20
	// A value larger than bigValue counts as bigValueCost bytes in a batch.
	bigValue     = 4 << 10
	bigValueCost = 32
	// maxEntry bounds the encoding of one entry of the log, which has to travel in one frame. The
	// largest record fits.
	maxEntry = record.MaxSize + 64<<10
)

// OpKind tells what one operation of a write does.
type OpKind uint8

const (
	OpSet OpKind = iota
	OpDelete
	OpExpire  // change the expiry of the present value; ErrNotFound if there is none
	OpRequire // change nothing, only check the condition
	OpAdd     // add Delta to the decimal integer that the key holds
	OpProlong // OpExpire, unless the value would expire later anyway, or never
)

// Cond is a condition of an operation: what its key must hold.
type Cond uint8

const (
	CondNone    Cond = iota
	CondAbsent       // nothing
	CondExists       // something
	CondVersion      // exactly Op.Version (zero: nothing)
	CondValue        // exactly the value Op.Old
)

// Op is one operation of a write. The node copies what it keeps of it.
type Op struct {
	Kind      OpKind
	Cond      Cond
	KeepTTL   bool // OpSet: keep the present expiry
	Evictable bool // OpSet, and OpAdd if it makes the key
	Key       []byte
	Value     []byte
	Old       []byte
	ExpiresAt int64 // Unix ms; 0: never
	TTL       int64 // ms from the moment of the write; used if ExpiresAt is 0
	Delta     int64
	Version   cluster.Version
	slot      cluster.Slot
}

// WriteOptions tell how a write is acknowledged and which node may carry it out.
type WriteOptions struct {
	Local     bool // AckLocal: do not wait for the in-sync set
	LocalOnly bool
	hops      uint8
	repeats   bool     // the node that has the call repeats the write if its outcome is unknown
	Request   *Request // nil: the version of the write is all that the caller learns
	// nil: the write is sent once, or has a receipt, or takes the short path here.
	try *try
}

// checkOps checks the limits and notes the slots. room is what the log entry needs besides.
func checkOps(ops []Op, room int) error {
	if len(ops) == 0 {
		return nil
	}
	if len(ops) > MaxBatchOps {
		return fmt.Errorf("%w: %d operations, a batch has at most %d",
			kverr.ErrTooLarge, len(ops), MaxBatchOps)
	}
	total, encoded := 0, replog.EntryHeader+room
	for i := range ops {
		op := &ops[i]
		if len(op.Key) == 0 {
			return kverr.ErrEmptyKey
		}
		if len(op.Key) > record.MaxKey {
			return fmt.Errorf("%w: key of %d bytes, at most %d",
				kverr.ErrTooLarge, len(op.Key), record.MaxKey)
		}
		if len(op.Value) > record.MaxValue {
			return fmt.Errorf("%w: value of %d bytes, at most %d",
				kverr.ErrTooLarge, len(op.Value), record.MaxValue)
		}
		if op.ExpiresAt < 0 || op.TTL < 0 {
			return fmt.Errorf("%w: negative expiry", kverr.ErrInvalid)
		}
		encoded += record.HeaderSize + record.ExpirySize + len(op.Key) + len(op.Value) + len(op.Old)
		if len(op.Old) > record.MaxValue {
			return fmt.Errorf("%w: expected value of %d bytes, at most %d",
				kverr.ErrTooLarge, len(op.Old), record.MaxValue)
		}
		total += batchCost(op.Key, op.Value)
		if op.Kind == OpAdd {
			total, encoded = total+maxDigits, encoded+maxDigits
		}
		op.slot = cluster.KeySlot(op.Key)
	}
	return checkSize(len(ops), total, encoded)
}

// batchCost returns what an operation or a record adds to the size of a batch. Large values are
// stored apart, and count little.
func batchCost(key, value []byte) int {
	if len(value) > bigValue {
		return len(key) + bigValueCost
	}
	return len(key) + len(value)
}

// checkSize returns ErrTooLarge if so many operations are too much for one entry of the log. total
// is their cost, and encoded what they take in a frame.
func checkSize(ops, total, encoded int) error {
	if encoded > maxEntry {
		return fmt.Errorf("%w: operations of %d bytes in all, at most %d",
			kverr.ErrTooLarge, encoded, maxEntry)
	}
	if ops > 1 && total > MaxBatchBytes {
		return fmt.Errorf("%w: batch of %d bytes, at most %d", kverr.ErrTooLarge, total, MaxBatchBytes)
	}
	return nil
}

// checkRecords is checkSize for the records that operations have led to. They may be larger than
// the operations: a new expiry is written together with the value that the key holds.
func checkRecords(recs []record.Record, room int) error {
	total, encoded := 0, replog.EntryHeader+room
	for i := range recs {
		total += batchCost(recs[i].Key, recs[i].Value)
		encoded += recs[i].Size()
	}
	return checkSize(len(recs), total, encoded)
}

// Write carries out the operations in order, all or none, as one entry of the log. If the error is
// nil, they have happened, and the returned version is theirs. If the error matches ErrUnconfirmed,
// they may have happened; if the returned version is not zero, it is theirs in that case. After any
// other error they have not happened.
func (n *Node) Write(ctx context.Context, ops []Op, o WriteOptions) (cluster.Version, error) {
	if err := checkOps(ops, o.Request.room()); err != nil {
		return cluster.Version{}, err
	}
	if o.Request.hasID() && o.hops == 0 {
		if err := o.Request.checkID(ops); err != nil {
			return cluster.Version{}, err
		}
	}
	if len(ops) == 0 {
		return cluster.Version{}, nil
	}
	if o.hops > 0 { // the sender has checked the level, and repeats the write if need be
		return n.deliver(ctx, ops, o)
	}
	if what := newIn(ops, o.Request); what != "" {
		if err := n.state.NeedLevel(ctx, what); err != nil {
			return cluster.Version{}, o.Request.failed(err)
		}
	}
	switch {
	case o.Request.hasID():
		return n.writeExactlyOnce(ctx, ops, o)
	case o.Request == nil && !o.Local && n.state.Routes.Load().Level >= cluster.ServiceLevel:
		return writeThroughFailovers(ctx, n, ops, o)
	}
	return n.deliver(ctx, ops, o)
}

// newIn names a part of a write that needs CallsLevel. It returns "" if there is none.
func newIn(ops []Op, q *Request) string {
	for i := range ops {
		switch {
		case ops[i].Kind == OpAdd:
			return "Add"
		case ops[i].Evictable:
			return "Evictable"
		}
	}
	if q != nil {
		return "Once"
	}
	return ""
}

// deliver brings a write to its primary. It tries again only while it knows that nothing happened.
func (n *Node) deliver(ctx context.Context, ops []Op, o WriteOptions) (cluster.Version, error) {
	if v, appended, err := writeShort(ctx, n, ops, o); appended {
		return v, err
	}
	p := n.newRequestRetry(o.hops)
	if o.try != nil {
		p.since = o.try.waiting
	}
	for {
		v, err := n.tryWrite(ctx, &p, ops, o)
		if err == nil {
			return v, nil
		}
		if again, err := p.again(ctx, err); !again {
			return v, err
		}
	}
}

func (n *Node) tryWrite(
	ctx context.Context, p *requestRetry, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	s := n.state.Serving.Load()
	// A hand-over or a split holds writes.
	for s != nil && (!s.Write || !ownsAll(s.Writable, ops)) && ownsAll(s.Slots, ops) {
		if err := n.waitServing(ctx, s); err != nil {
			return cluster.Version{}, err
		}
		s = n.state.Serving.Load()
	}
	away := s == nil || !ownsAll(s.Slots, ops)
	if o.hops == 0 && o.Request.hasID() {
		n.prepareTry(o.Request, ops, away)
	}
	own := o.hops == 0 && o.try != nil // the tries of other nodes are passed on as they are
	switch {
	case away && own:
		return tryThere(ctx, p, ops, o)
	case away:
		p.away()
		if err := p.connect(ctx, ops[0].slot, o.hops); err != nil {
			return cluster.Version{}, err
		}
		return n.forwardWrite(ctx, ops, o)
	case own:
		return tryHere(ctx, n, s.Term, ops, o)
	}
	return n.writeHere(ctx, s.Term, ops, o)
}

// waitServing waits until this node publishes a new ownership in the place of s. The reign may know
// of the change earlier, but only what is published counts.
func (n *Node) waitServing(ctx context.Context, s *state.Ownership) error {
	moved := n.state.Moved.Wait()
	if n.state.Serving.Load() != s {
		return nil
	}
	select {
	case <-moved:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func ownsAll(m *routing.SlotMap, ops []Op) bool {
	for i := range ops {
		if !m.Has(ops[i].slot) {
			return false
		}
	}
	return true
}

// scratch is memory that one write needs besides its operations.
type scratch struct {
	recs    []record.Record
	one     [1]record.Record
	index   map[string]int // of recs by key, in large batches
	need    int            // how much room the records took or needed
	request *Request       // of the write; may be nil
	try     *try           // likewise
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
func (n *Node) writeHere(
	ctx context.Context, r *insync.Term, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	if err := ctx.Err(); err != nil {
		return cluster.Version{}, err
	}
	if err := n.enoughMembers(ctx, r); err != nil {
		return cluster.Version{}, err
	}
	if o.try.repeated() && r.MayMissATail() {
		return cluster.Version{}, errUnheard
	}
	if l := r.WriteLimit.Load(); l != nil {
		if err := l.Wait(ctx, opsSize(ops)); err != nil {
			return cluster.Version{}, err
		}
	}
	sc := scratchPool.Get().(*scratch)
	sc.request, sc.try = o.Request, o.try
	lsn, seen, err := n.appendOps(ctx, r, ops, sc)
	sc.reset()
	sc.request, sc.try = nil, nil
	scratchPool.Put(sc)
	switch {
	case lsn > 0:
		return n.concludeWrite(ctx, r, lsn, o, err)
	case err == nil:
		return n.confirmUnchanged(ctx, r, seen, o)
	case errors.Is(err, kverr.ErrFull):
		return cluster.Version{}, nameReceipts(err, n.engine.Stats().Receipts)
	case errors.Is(err, replog.ErrMisplaced):
		return r.Version(n.ring.Last()), err
	case isRefusal(err):
		// This answer tells what a key holds, or that it holds nothing. So it has to be as reliable
		// as a linearizable read.
		if werr := n.lease.Confirm(ctx, r, seen); werr != nil {
			// Whatever the key holds, nothing was written.
			return cluster.Version{}, cmp.Or(kverr.Without(werr, kverr.ErrUnconfirmed), kverr.ErrFenced)
		}
		return cluster.Version{}, err
	}
	return cluster.Version{}, err
}

// concludeWrite answers a write that is in the log at lsn. failed is the error of this node's store
// if that could not apply it. Replicas may have the write all the same.
func (n *Node) concludeWrite(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o WriteOptions, failed error,
) (cluster.Version, error) {
	if failed != nil {
		return r.Version(lsn), kverr.Both(kverr.ErrUnconfirmed, failed)
	}
	v, err := n.confirmWritten(ctx, r, lsn, o)
	if err != nil {
		err = n.outlastFence(ctx, r, lsn, o, err)
	}
	return v, err
}

// confirmUnchanged answers a write that had nothing to append: it changes nothing, or an earlier
// try has done it. The version is that of the newest record that was looked at.
func (n *Node) confirmUnchanged(
	ctx context.Context, r *insync.Term, seen cluster.LSN, o WriteOptions,
) (v cluster.Version, err error) {
	if seen > 0 {
		v = insync.VersionAt(n.engine, r, seen)
	}
	if err := n.lease.Confirm(ctx, r, seen); err != nil || !o.Request.hasID() && !o.try.repeated() {
		return v, err
	}
	return v, n.stillEnough(r, o)
}

// confirmWritten answers a write that was appended at lsn. atOnce.set answers without it if it sees
// that nothing here would wait or fail, so a new condition belongs there too.
func (n *Node) confirmWritten(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o WriteOptions,
) (cluster.Version, error) {
	v := r.Version(lsn)
	if err := n.acknowledge(ctx, r, lsn, o); err != nil {
		return v, err
	}
	if !n.lease.HeldBy(r) && lsn > r.DrainedTo() {
		return v, kverr.Both(kverr.ErrUnconfirmed, kverr.ErrFenced)
	}
	return v, n.stillEnough(r, o)
}

// stillEnough returns an error if the in-sync set has become too small while a write waited.
func (n *Node) stillEnough(r *insync.Term, o WriteOptions) error {
	if need := n.cfg.MinInSync; !o.Local && need > 1 && r.Copies(n.cfg.Hosted) < need {
		return kverr.Both(kverr.ErrUnconfirmed, kverr.ErrNotEnoughReplicas)
	}
	return nil
}

// acknowledge waits until every member that must have the record has it. The caller checks the
// lease afterwards: if the process was stopped for longer than the lease, it can notice only then.
func (n *Node) acknowledge(ctx context.Context, r *insync.Term, lsn cluster.LSN, o WriteOptions) error {
	if o.Local {
		return r.WaitHere(ctx, lsn)
	}
	return r.Wait(ctx, lsn)
}

func opsSize(ops []Op) int {
	size := 0
	for i := range ops {
		size += len(ops[i].Key) + len(ops[i].Value) + record.HeaderSize
	}
	return size
}

// firstApart returns the index of the first operation whose slot is served elsewhere than that of
// ops[0], or 0 if there is none.
func firstApart(r *routing.Routes, ops []Op) int {
	first, _ := r.To(ops[0].slot)
	return max(0, slices.IndexFunc(ops, func(op Op) bool {
		t, _ := r.To(op.slot)
		return t != first
	}))
}
