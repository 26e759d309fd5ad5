package request

import (
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/record"
)

// PutItem encodes an Item.
func PutItem(e *codec.Encoder, it *Item) {
	e.Bytes(it.Key)
	e.Bytes(it.Value)
	wire.PutVersion(e, it.Version)
	e.U64(uint64(it.ExpiresAt))
}

// ReadItem decodes an Item. Its key and value are parts of the message, not copies.
func ReadItem(d *codec.Decoder) Item {
	return Item{Key: d.Bytes(), Value: d.Bytes(), Version: wire.ReadVersion(d),
		ExpiresAt: int64(d.U64())}
}

// Kinds of forwarded reads.
const (
	readDefault = iota
	readLinearizable
	readStale
	readPastIntents
	readAfterIntents
)

// PutReadOptions encodes the options of a forwarded read.
func PutReadOptions(e *codec.Encoder, o ReadOptions) {
	switch {
	case o.PastIntents:
		e.U8(readPastIntents)
	case o.Linearizable:
		e.U8(readLinearizable)
	case o.Stale > 0:
		e.U8(readStale)
	case o.AfterIntents:
		e.U8(readAfterIntents)
	default:
		e.U8(readDefault)
	}
	wire.PutVersion(e, o.AtLeast)
	e.U8(o.Hops)
}

// ReadReadOptions decodes the options of a forwarded read. The primary answers it, with its current
// data. So the age that the caller accepts is not sent. The primary needs to know only that it is a
// stale read.
func ReadReadOptions(d *codec.Decoder) (o ReadOptions) {
	switch d.U8() {
	case readDefault:
	case readLinearizable:
		o.Linearizable = true
	case readPastIntents:
		o.Linearizable, o.PastIntents = true, true
	case readAfterIntents:
		o.AfterIntents = true
	case readStale:
		o.Stale = math.MaxInt64
	default:
		d.Fail("unknown kind of read")
	}
	o.AtLeast, o.Hops = wire.ReadVersion(d), d.U8()
	return o
}

// OpSize is the approximate size of an encoded operation without its key and values.
const OpSize = 64

// These flags are added to the kind of an operation.
const (
	opEvictable OpKind = 0x80 // it has the option Evictable
	opShort     OpKind = 0x40 // it has no expiry and no version
	opReserved  OpKind = 0x20 // it has the option Reserved
)

// PutOps encodes operations with all their fields.
func PutOps(e *codec.Encoder, ops []Op) { PutShortOps(e, ops, false) }

// PutShortOps is PutOps. With short, it leaves out the fields that most operations do not use.
func PutShortOps(e *codec.Encoder, ops []Op, short bool) {
	e.Uvarint(uint64(len(ops)))
	for i := range ops {
		op := &ops[i]
		kind := op.Kind
		if op.Evictable {
			kind |= opEvictable
		}
		if op.Reserved {
			kind |= opReserved
		}
		if short && op.ExpiresAt == 0 && op.TTL == 0 && op.Version.IsZero() {
			kind |= opShort
		}
		e.U8(uint8(kind))
		e.U8(uint8(op.Cond))
		e.Bool(op.KeepTTL)
		e.Bytes(op.Key)
		e.Bytes(op.Value)
		e.Bytes(op.Old)
		if kind&opShort == 0 {
			e.U64(uint64(op.ExpiresAt))
			e.U64(uint64(op.TTL))
			wire.PutVersion(e, op.Version)
		}
		if op.Kind == OpAdd {
			e.U64(uint64(op.Delta))
		}
	}
}

// ReadOps decodes operations. Their keys and values are parts of the message.
func ReadOps(d *codec.Decoder) []Op { return ReadOpsInto(d, nil) }

// ReadOpsInto is ReadOps. It uses the memory of buf if that is enough.
func ReadOpsInto(d *codec.Decoder, buf []Op) []Op {
	const least = 3 + 3
	n := d.Uvarint()
	if n > uint64(len(d.B)/least) || n > MaxBatchOps {
		d.Fail("more operations than fit")
		return nil
	}
	ops := slices.Grow(buf[:0], int(n))[:n]
	for i := range ops {
		ops[i] = Op{Kind: OpKind(d.U8()), Cond: Cond(d.U8()), KeepTTL: d.Bool(), Key: d.Bytes(),
			Value: d.Bytes(), Old: d.Bytes()}
		op := &ops[i]
		if op.Kind&opShort == 0 {
			op.ExpiresAt = int64(d.U64())
			op.TTL = int64(d.U64())
			op.Version = wire.ReadVersion(d)
		}
		op.Evictable, op.Reserved = op.Kind&opEvictable != 0, op.Kind&opReserved != 0
		op.Kind &^= opEvictable | opShort | opReserved
		if op.Kind == OpAdd {
			op.Delta = int64(d.U64())
		}
		if op.Kind > OpProlong || op.Cond > CondValue {
			d.Fail("unknown operation")
		}
	}
	return ops
}

// Put encodes what a primary needs to know of a Request. It follows the operations.
func Put(e *codec.Encoder, q *Request) {
	e.U8(uint8(q.Source))
	e.Bool(q.Sent)
	e.ID(q.Name)
	e.U64(q.Hash)
	wire.PutVersion(e, q.Tried)
}

// Read decodes what Put has encoded.
func Read(d *codec.Decoder) *Request {
	q := &Request{Source: IDSource(d.U8()), Sent: d.Bool(), Name: d.ID(), Hash: d.U64(),
		Tried: wire.ReadVersion(d)}
	if q.Source > GivenID || q.HasID() != q.LeavesReceipt() {
		d.Fail("unknown kind of request ID")
	}
	return q
}

// tryMark begins a try in a request. A Request, which may follow, begins with its IDSource.
const tryMark = 0x80

// PutTry encodes what a primary needs to know of a try. It follows the operations.
func PutTry(e *codec.Encoder, t *Try) {
	e.U8(tryMark)
	e.U64(t.ID.Sender)
	e.Uvarint(t.ID.Number)
	e.Uvarint(t.Number - t.ID.Number)
	e.ID(t.After.Group())
	e.Uvarint(uint64(t.After.Epoch()))
	e.Uvarint(uint64(t.After.LSN()))
	e.Bool(t.Repeated())
	if t.Repeated() {
		wire.PutVersion(e, t.Own)
		e.U64(t.LastLost)
		e.Uvarint(uint64(len(t.Lost)))
		for _, v := range t.Lost {
			wire.PutVersion(e, v)
		}
	}
}

// ReadTry decodes a try into t and adds it to o, if one comes next.
func ReadTry(d *codec.Decoder, t *Try, o *WriteOptions) {
	if len(d.B) == 0 || d.B[0] != tryMark {
		return
	}
	d.U8()
	*t = Try{ID: record.WriteID{Sender: d.U64(), Number: d.Uvarint()}}
	t.Number = t.ID.Number + d.Uvarint()
	t.After = cluster.NewVersion(d.ID(), cluster.Epoch(d.Uvarint()), cluster.LSN(d.Uvarint()))
	o.Try = t
	if !t.HasID() || o.Hops == 0 {
		d.Fail("a try without a sender")
	}
	if !d.Bool() {
		return
	}
	t.Own, t.LastLost = wire.ReadVersion(d), d.U64()
	lost := d.Uvarint()
	if lost > MaxLost || lost == 0 && t.Own.IsZero() {
		d.Fail("wrong number of earlier tries")
		return
	}
	for ; lost > 0 && d.Err == nil; lost-- {
		t.Lost = append(t.Lost, wire.ReadVersion(d))
	}
}
