package request

import (
	"bytes"
	"strconv"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
)

// OpKind tells what one operation of a write does.
type OpKind uint8

// The kinds of operations.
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

// The conditions.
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
	Reserved  bool // OpSet and OpAdd: it may use the reserve of a full store
	Key       []byte
	Value     []byte
	Old       []byte
	ExpiresAt int64 // Unix ms; 0: never
	TTL       int64 // ms from the moment of the write; used if ExpiresAt is 0
	Delta     int64
	Version   cluster.Version
	Slot      cluster.Slot // of Key; CheckOps sets it
}

// WriteOptions tell how a write is acknowledged and which node may carry it out.
type WriteOptions struct {
	Local     bool // AckLocal: do not wait for the in-sync set
	LocalOnly bool
	Hops      uint8    // how often the write was forwarded
	Ends      bool     // it commits a transaction that has intents in other groups
	Request   *Request // nil: the version of the write is all that the caller learns
	// Try is nil if the write is sent once, or has a receipt, or takes the short path here.
	Try *Try
	Run *Run // nil unless the write is that of a transaction
}

// Blind reports whether the operation does the same, whatever its key holds.
func (op *Op) Blind() bool { return op.Kind == OpSet && op.Cond == CondNone && !op.KeepTTL }

// Expiry returns when the value that the operation writes expires, or 0. cur is what the key holds,
// if alive.
func (op *Op) Expiry(now int64, cur storage.Entry, alive bool) int64 {
	switch {
	case op.ExpiresAt != 0:
		return op.ExpiresAt
	case op.TTL != 0:
		return now + op.TTL
	case op.KeepTTL && alive:
		return cur.ExpiresAt
	}
	return 0
}

// CounterExpiry returns when an existing counter expires after this OpAdd, in a cluster at that
// feature level. A counter keeps its expiry. One that has none gets that of the operation.
func (op *Op) CounterExpiry(now, expiresAt int64, level uint32) int64 {
	if expiresAt != 0 || !feature.CounterExpiry.OpenAt(level) {
		return expiresAt
	}
	return op.Expiry(now, storage.Entry{}, false)
}

// AddTo adds delta to a decimal integer. Like Redis, it accepts only the form that it would write
// itself. So "007" stays the text that it is.
func AddTo(value []byte, delta int64) (int64, error) {
	if len(value) > MaxDigits {
		return 0, kverr.ErrNotInteger
	}
	var buf [MaxDigits]byte
	old, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil || !bytes.Equal(value, strconv.AppendInt(buf[:0], old, 10)) {
		return 0, kverr.ErrNotInteger
	}
	sum := old + delta
	if sum > old != (delta > 0) {
		return 0, kverr.ErrOverflow
	}
	return sum, nil
}
