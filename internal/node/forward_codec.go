package node

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
)

// wireErrors lists the sentinels that the error in an answer can match. The index of a sentinel is
// the number of its bit. That is part of the protocol, so new ones are added at the end.
var wireErrors = [...]error{
	kverr.ErrNotFound, kverr.ErrConflict, kverr.ErrCrossGroup, kverr.ErrNoOwner, kverr.ErrRecovering, kverr.ErrFenced, kverr.ErrNoQuorum,
	kverr.ErrBusy, kverr.ErrNotEnoughReplicas, kverr.ErrUnconfirmed, kverr.ErrTooLarge, kverr.ErrEmptyKey, kverr.ErrFull, kverr.ErrStorage,
	kverr.ErrVersionGone, kverr.ErrClosed, kverr.ErrInvalid,
	context.Canceled, context.DeadlineExceeded, storage.ErrDisk, storage.ErrDamaged,
	kverr.ErrNotInteger, kverr.ErrOverflow, errMisplaced,
}

// remoteError is an error that another node returned. It matches the sentinels that the original
// matched.
type remoteError struct {
	text string
	mask uint64
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Is(target error) bool {
	for i, s := range wireErrors {
		if target == s {
			return e.mask&(1<<i) != 0
		}
	}
	return false
}

const (
	errPlain uint8 = iota + 1
	errMoved
	errConflict
)

// error encodes an error: its text, the sentinels of wireErrors that it matches, and the fields of
// a MovedError or ConflictError.
func (e *encoder) error(err error) {
	var mask uint64
	for i, s := range wireErrors {
		if errors.Is(err, s) {
			mask |= 1 << i
		}
	}
	var moved *kverr.MovedError
	var conflict *kverr.ConflictError
	switch {
	case errors.As(err, &moved):
		e.u8(errMoved)
		e.u16(uint16(moved.Slot))
		e.str(string(moved.NodeID))
		e.str(moved.Addr)
	case errors.As(err, &conflict):
		e.u8(errConflict)
		e.bytes(conflict.Key)
		e.version(conflict.Current)
	default:
		e.u8(errPlain)
	}
	e.u64(mask)
	e.str(err.Error())
}

func (d *decoder) error() error {
	var typed error
	switch d.u8() {
	case errMoved:
		typed = &kverr.MovedError{Slot: cluster.Slot(d.u16()), NodeID: cluster.NodeID(d.str()),
			Addr: d.str()}
	case errConflict:
		typed = &kverr.ConflictError{Key: append([]byte(nil), d.bytes()...), Current: d.version()}
	case errPlain:
	default:
		d.fail("unknown kind of error")
	}
	mask, text := d.u64(), d.str()
	if d.err != nil {
		return d.err
	}
	if typed != nil && typed.Error() == text {
		return typed
	}
	plain := &remoteError{text: text, mask: mask}
	if typed != nil {
		return &remoteTyped{remoteError: plain, typed: typed}
	}
	for _, s := range wireErrors {
		if s.Error() == text {
			return s
		}
	}
	return plain
}

// remoteTyped is a remoteError that wraps a MovedError or ConflictError.
type remoteTyped struct {
	*remoteError
	typed error
}

func (e *remoteTyped) Unwrap() error { return e.typed }

func (e *encoder) version(v cluster.Version) {
	e.id(v.Group())
	e.u64(uint64(v.Epoch()))
	e.u64(uint64(v.LSN()))
}

func (d *decoder) version() cluster.Version {
	g, ep, l := d.id(), d.u64(), d.u64()
	return cluster.NewVersion(g, cluster.Epoch(ep), cluster.LSN(l))
}

func (e *encoder) item(it *Item) {
	e.bytes(it.Key)
	e.bytes(it.Value)
	e.version(it.Version)
	e.u64(uint64(it.ExpiresAt))
}

// item decodes an Item. Its key and value are parts of the message, not copies.
func (d *decoder) item() Item {
	return Item{Key: d.bytes(), Value: d.bytes(), Version: d.version(), ExpiresAt: int64(d.u64())}
}

// Kinds of forwarded reads.
const (
	readDefault = iota
	readLinearizable
	readStale
)

func (e *encoder) readOptions(o ReadOptions) {
	switch {
	case o.Linearizable:
		e.u8(readLinearizable)
	case o.Stale > 0:
		e.u8(readStale)
	default:
		e.u8(readDefault)
	}
	e.version(o.AtLeast)
	e.u8(o.hops)
}

// readOptions decodes the options of a forwarded read. The primary answers it, with its current
// data. So the age that the caller accepts is not sent. The primary needs to know only that it is a
// stale read.
func (d *decoder) readOptions() (o ReadOptions) {
	switch d.u8() {
	case readDefault:
	case readLinearizable:
		o.Linearizable = true
	case readStale:
		o.Stale = math.MaxInt64
	default:
		d.fail("unknown kind of read")
	}
	o.AtLeast, o.hops = d.version(), d.u8()
	return o
}

// opWire is the approximate size of an encoded operation without its key and values.
const opWire = 64

// These flags are added to the kind of an operation.
const (
	opEvictable OpKind = 0x80 // it has the option Evictable
	opShort     OpKind = 0x40 // it has no expiry and no version; from cluster.ServiceLevel on
)

func (e *encoder) ops(ops []Op) { e.shortOps(ops, false) }

// shortOps is ops. With short, it leaves out the fields that most operations do not use.
func (e *encoder) shortOps(ops []Op, short bool) {
	e.uvar(uint64(len(ops)))
	for i := range ops {
		op := &ops[i]
		kind := op.Kind
		if op.Evictable {
			kind |= opEvictable
		}
		if short && op.ExpiresAt == 0 && op.TTL == 0 && op.Version.IsZero() {
			kind |= opShort
		}
		e.u8(uint8(kind))
		e.u8(uint8(op.Cond))
		e.bool(op.KeepTTL)
		e.bytes(op.Key)
		e.bytes(op.Value)
		e.bytes(op.Old)
		if kind&opShort == 0 {
			e.u64(uint64(op.ExpiresAt))
			e.u64(uint64(op.TTL))
			e.version(op.Version)
		}
		if op.Kind == OpAdd {
			e.u64(uint64(op.Delta))
		}
	}
}

func (d *decoder) ops() []Op { return d.opsInto(nil) }

// opsInto is ops. It uses the memory of room if that is enough.
func (d *decoder) opsInto(room []Op) []Op {
	const least = 3 + 3
	n := d.uvar()
	if n > uint64(len(d.b)/least) || n > MaxBatchOps {
		d.fail("more operations than fit")
		return nil
	}
	ops := slices.Grow(room[:0], int(n))[:n]
	for i := range ops {
		ops[i] = Op{Kind: OpKind(d.u8()), Cond: Cond(d.u8()), KeepTTL: d.bool(), Key: d.bytes(),
			Value: d.bytes(), Old: d.bytes()}
		op := &ops[i]
		if op.Kind&opShort == 0 {
			op.ExpiresAt, op.TTL, op.Version = int64(d.u64()), int64(d.u64()), d.version()
		}
		op.Kind, op.Evictable = op.Kind&^(opEvictable|opShort), op.Kind&opEvictable != 0
		if op.Kind == OpAdd {
			op.Delta = int64(d.u64())
		}
		if op.Kind > OpProlong || op.Cond > CondValue {
			d.fail("unknown operation")
		}
	}
	return ops
}
