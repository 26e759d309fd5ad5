package node

import (
	"math"
	"slices"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/wire"
)

func putItem(e *codec.Encoder, it *Item) {
	e.Bytes(it.Key)
	e.Bytes(it.Value)
	wire.PutVersion(e, it.Version)
	e.U64(uint64(it.ExpiresAt))
}

// readItem decodes an Item. Its key and value are parts of the message, not copies.
func readItem(d *codec.Decoder) Item {
	return Item{Key: d.Bytes(), Value: d.Bytes(), Version: wire.ReadVersion(d), ExpiresAt: int64(d.U64())}
}

// Kinds of forwarded reads.
const (
	readDefault = iota
	readLinearizable
	readStale
)

func putReadOptions(e *codec.Encoder, o ReadOptions) {
	switch {
	case o.Linearizable:
		e.U8(readLinearizable)
	case o.Stale > 0:
		e.U8(readStale)
	default:
		e.U8(readDefault)
	}
	wire.PutVersion(e, o.AtLeast)
	e.U8(o.hops)
}

// readReadOptions decodes the options of a forwarded read. The primary answers it, with its current
// data. So the age that the caller accepts is not sent. The primary needs to know only that it is a
// stale read.
func readReadOptions(d *codec.Decoder) (o ReadOptions) {
	switch d.U8() {
	case readDefault:
	case readLinearizable:
		o.Linearizable = true
	case readStale:
		o.Stale = math.MaxInt64
	default:
		d.Fail("unknown kind of read")
	}
	o.AtLeast, o.hops = wire.ReadVersion(d), d.U8()
	return o
}

// opWire is the approximate size of an encoded operation without its key and values.
const opWire = 64

// These flags are added to the kind of an operation.
const (
	opEvictable OpKind = 0x80 // it has the option Evictable
	opShort     OpKind = 0x40 // it has no expiry and no version; from cluster.ServiceLevel on
)

func putOps(e *codec.Encoder, ops []Op) { putShortOps(e, ops, false) }

// putShortOps is ops. With short, it leaves out the fields that most operations do not use.
func putShortOps(e *codec.Encoder, ops []Op, short bool) {
	e.Uvarint(uint64(len(ops)))
	for i := range ops {
		op := &ops[i]
		kind := op.Kind
		if op.Evictable {
			kind |= opEvictable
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

func readOps(d *codec.Decoder) []Op { return readOpsInto(d, nil) }

// readOpsInto is ops. It uses the memory of room if that is enough.
func readOpsInto(d *codec.Decoder, room []Op) []Op {
	const least = 3 + 3
	n := d.Uvarint()
	if n > uint64(len(d.B)/least) || n > MaxBatchOps {
		d.Fail("more operations than fit")
		return nil
	}
	ops := slices.Grow(room[:0], int(n))[:n]
	for i := range ops {
		ops[i] = Op{Kind: OpKind(d.U8()), Cond: Cond(d.U8()), KeepTTL: d.Bool(), Key: d.Bytes(),
			Value: d.Bytes(), Old: d.Bytes()}
		op := &ops[i]
		if op.Kind&opShort == 0 {
			op.ExpiresAt, op.TTL, op.Version = int64(d.U64()), int64(d.U64()), wire.ReadVersion(d)
		}
		op.Kind, op.Evictable = op.Kind&^(opEvictable|opShort), op.Kind&opEvictable != 0
		if op.Kind == OpAdd {
			op.Delta = int64(d.U64())
		}
		if op.Kind > OpProlong || op.Cond > CondValue {
			d.Fail("unknown operation")
		}
	}
	return ops
}
