package wire

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/storage"
)

// Sentinels lists the sentinels that the error in an answer can match. The index of a sentinel is
// the number of its bit. That is part of the protocol, so new ones are added at the end.
var Sentinels = [...]error{
	kverr.ErrNotFound, kverr.ErrConflict, kverr.ErrCrossGroup, kverr.ErrNoOwner,
	kverr.ErrRecovering, kverr.ErrFenced, kverr.ErrNoQuorum,
	kverr.ErrBusy, kverr.ErrNotEnoughReplicas, kverr.ErrUnconfirmed, kverr.ErrTooLarge,
	kverr.ErrEmptyKey, kverr.ErrFull, kverr.ErrStorage,
	kverr.ErrVersionGone, kverr.ErrClosed, kverr.ErrInvalid,
	context.Canceled, context.DeadlineExceeded, storage.ErrDisk, storage.ErrDamaged,
	kverr.ErrNotInteger, kverr.ErrOverflow, replog.ErrMisplaced, kverr.ErrOverdue,
	kverr.ErrOverloaded,
}

// remoteError is an error that another node returned. It matches the sentinels that the original
// matched.
type remoteError struct {
	text string
	mask uint64
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Is(target error) bool {
	for i, s := range Sentinels {
		if target == s {
			return e.mask&(1<<i) != 0
		}
	}
	return false
}

// The kinds of encoded errors.
const (
	ErrPlain uint8 = iota + 1
	errMoved
	errConflict
)

// PutError encodes an error: its text, the sentinels of Sentinels that it matches, and the fields
// of a MovedError or ConflictError.
func PutError(e *codec.Encoder, err error) {
	var mask uint64
	for i, s := range Sentinels {
		if errors.Is(err, s) {
			mask |= 1 << i
		}
	}
	var moved *kverr.MovedError
	var conflict *kverr.ConflictError
	switch {
	case errors.As(err, &moved):
		e.U8(errMoved)
		e.U16(uint16(moved.Slot))
		e.Text(string(moved.NodeID))
		e.Text(moved.Addr)
	case errors.As(err, &conflict):
		e.U8(errConflict)
		e.Bytes(conflict.Key)
		PutVersion(e, conflict.Current)
	default:
		e.U8(ErrPlain)
	}
	e.U64(mask)
	e.Text(err.Error())
}

// ReadError decodes what PutError has encoded.
func ReadError(d *codec.Decoder) error {
	var typed error
	switch d.U8() {
	case errMoved:
		typed = &kverr.MovedError{Slot: cluster.Slot(d.U16()), NodeID: cluster.NodeID(d.Text()),
			Addr: d.Text()}
	case errConflict:
		typed = &kverr.ConflictError{Key: append([]byte(nil), d.Bytes()...),
			Current: ReadVersion(d)}
	case ErrPlain:
	default:
		d.Fail("unknown kind of error")
	}
	mask, text := d.U64(), d.Text()
	if d.Err != nil {
		return d.Err
	}
	if typed != nil && typed.Error() == text {
		return typed
	}
	plain := &remoteError{text: text, mask: mask}
	if typed != nil {
		return &remoteTyped{remoteError: plain, typed: typed}
	}
	for _, s := range Sentinels {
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
