package request

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/record"
)

// A receipt is a hidden record with the outcome of a write that has an ID. It is in the same log
// entry and the same slot as what the write has changed. So every store has both or neither. Its
// value is:
//
//	uint64 hash of what is written, or the number of an Add or Update at its sender
//	0, varint sum                                       the write was carried out
//	1 + index in refusals, uint16 operation, [version]  it was refused; a conflict has a version

// MaxReceipt is enough for the receipt of a write that was carried out.
const MaxReceipt = 64

// refusals are the errors that depend on what a store holds. Receipts store their indexes, so new
// ones are added at the end.
var refusals = [...]error{kverr.ErrConflict, kverr.ErrNotFound, kverr.ErrNotInteger,
	kverr.ErrOverflow, kverr.ErrInvalid}

func refusalIndex(err error) int {
	return slices.IndexFunc(refusals[:], func(r error) bool { return errors.Is(err, r) })
}

// IsRefusal reports whether an error is the final answer of a primary.
func IsRefusal(err error) bool {
	return refusalIndex(err) >= 0 && !errors.Is(err, kverr.ErrUnconfirmed)
}

var (
	// ErrTooOld means that the primary can no longer tell whether the write has happened.
	ErrTooOld = fmt.Errorf("%w: the request is too old, or clocks differ; do not repeat it (%w)",
		kverr.ErrUnconfirmed, kverr.ErrVersionGone)
	errOtherWrite = fmt.Errorf("%w: the request ID was used for another write", kverr.ErrInvalid)
	errOtherClock = errors.New("the primary's clock differs from that of this node")
)

// HashOps returns a hash of what operations write. It leaves out conditions and expiries, which a
// caller may compute anew for each try. Receipts store it, so it must not change between releases.
func HashOps(ops []Op) uint64 {
	h := sha256.New()
	var buf [sha256.Size]byte
	for i := range ops {
		op := &ops[i]
		if op.Kind == OpRequire {
			continue
		}
		head := append(buf[:0], byte(op.Kind))
		head = binary.LittleEndian.AppendUint64(head, uint64(op.Delta))
		head = binary.LittleEndian.AppendUint32(head, uint32(len(op.Key)))
		h.Write(binary.LittleEndian.AppendUint32(head, uint32(len(op.Value))))
		h.Write(op.Key)
		h.Write(op.Value)
	}
	return binary.LittleEndian.Uint64(h.Sum(buf[:0]))
}

// Receipt returns the receipt of a write that was carried out, or refused.
func (q *Request) Receipt(ops []Op, refusal error) record.Record {
	e := codec.Encoder{B: make([]byte, 0, 8+1+binary.MaxVarintLen64)}
	e.U64(q.Hash)
	e.U8(uint8(1 + refusalIndex(refusal)))
	if refusal == nil {
		e.B = binary.AppendVarint(e.B, q.Sum)
	} else {
		e.U16(uint16(q.Refused))
	}
	if conflict, ok := errors.AsType[*kverr.ConflictError](refusal); ok {
		wire.PutVersion(&e, conflict.Current)
	}
	slot := ops[0].Slot
	return record.Record{Slot: slot, Key: record.ReceiptKey(slot, q.Name), Value: e.B}
}

// Outcome returns what the value of a receipt says, and stores its results in q. The key that a
// refusal names comes from ops: it may be long, and such a receipt is written even in a full store.
func (q *Request) Outcome(value []byte, ops []Op) (refusal error) {
	d := codec.Decoder{B: value}
	key := func() []byte {
		q.Refused = min(int(d.U16()), len(ops)-1)
		return ops[q.Refused].Key
	}
	hash, kind := d.U64(), int(d.U8())
	switch {
	case kind == 0:
		zigzag := d.Uvarint()
		q.Sum = int64(zigzag>>1) ^ -int64(zigzag&1)
	case kind > len(refusals):
		d.Fail("unknown outcome")
	case errors.Is(refusals[kind-1], kverr.ErrConflict):
		refusal = &kverr.ConflictError{Key: bytes.Clone(key()), Current: wire.ReadVersion(&d)}
	default:
		refusal = kverr.AtKey(refusals[kind-1], key())
	}
	if err := d.End(); err != nil {
		return fmt.Errorf("%w: the receipt cannot be read (%w): %w",
			kverr.ErrUnconfirmed, kverr.ErrVersionGone, err)
	}
	if hash != q.Hash {
		return errOtherWrite
	}
	return refusal
}

// Replaces reports whether a receipt is that of an earlier write, whose name q has taken over.
func (q *Request) Replaces(value []byte) bool {
	return q.Source == DrawnID && len(value) >= 8 && binary.LittleEndian.Uint64(value) != q.Hash
}

// CheckAge decides whether a write without a receipt may be carried out. Only the cutoff is needed
// to keep it from happening twice. The clock bounds how long its receipt takes up space.
func (q *Request) CheckAge(now, cutoff int64) error {
	until := q.Name.Time()
	if q.Source == GivenID {
		age := now - (until - KeptGiven.Milliseconds())
		if until <= cutoff || max(age, -age) > MaxIDAge.Milliseconds() {
			return ErrTooOld
		}
		return nil
	}
	kept, left := KeptDrawn.Milliseconds(), until-max(now, cutoff)
	switch {
	case !q.Sent && (left < kept*3/4 || left > 2*kept):
		// No other try has this name, so the sender can draw one that fits this node's clock.
		q.Wanted = max(now, cutoff) + kept
		return errOtherClock
	case until <= cutoff || max(left, -left) > MaxIDAge.Milliseconds():
		return ErrTooOld
	}
	return nil
}
