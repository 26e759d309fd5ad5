//go:build heavy

package node

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// throughWire is an error as another node gets it.
func throughWire(t testing.TB, err error) error {
	t.Helper()
	d := codec.Decoder{B: encoded(func(e *codec.Encoder) { wire.PutError(e, err) })}
	got := wire.ReadError(&d)
	if eerr := d.End(); eerr != nil {
		t.Fatalf("%v: %v", err, eerr)
	}
	return got
}

// remoteSamples are the errors that an answer can carry: each sentinel, plain, with context, and in
// the pairs that occur, and those with fields.
func remoteSamples() []error {
	moved := &kverr.MovedError{Slot: 77, NodeID: "n9", Addr: "there:1"}
	nobody := &kverr.MovedError{Slot: 78}
	conflict := &kverr.ConflictError{Key: []byte("k\x00"),
		Current: cluster.NewVersion(cluster.GroupID{1}, 2, 3)}
	absent := &kverr.ConflictError{Key: []byte("k")}
	out := []error{moved, nobody, conflict, absent, fmt.Errorf("ask again: %w", moved),
		fmt.Errorf("batch: %w", conflict),
		kverr.Both(kverr.ErrUnconfirmed, context.DeadlineExceeded),
		kverr.Both(kverr.ErrUnconfirmed, context.Canceled),
		insync.ErrFencedWait, kverr.Both(kverr.ErrUnconfirmed, kverr.ErrNotEnoughReplicas),
		kverr.Both(kverr.ErrFull, storage.ErrFull),
		kverr.Both(kverr.ErrNoOwner, replog.ErrGateClosed),
		kverr.Both(kverr.ErrStorage, errors.New("disk")),
		fmt.Errorf("%w: %w: %w", kverr.ErrUnconfirmed, kverr.ErrNoQuorum,
			cluster.ErrUnavailable), errors.New("something else")}
	for _, s := range wire.Sentinels {
		out = append(out, s, fmt.Errorf("with context: %w", s))
	}
	return out
}

// Errors answer errors.Is and errors.As alike where they arose and where the request came from,
// also over two hops.
func TestErrorsAnswerAlikeLocallyAndForwarded(t *testing.T) {
	for _, err := range remoteSamples() {
		once := throughWire(t, err)
		for hops, got := range map[int]error{1: once, 2: throughWire(t, once)} {
			if got.Error() != err.Error() {
				t.Errorf("%d hops: %q became %q", hops, err, got)
			}
			for _, s := range wire.Sentinels {
				if errors.Is(got, s) != errors.Is(err, s) {
					t.Errorf("%d hops: %q matches %q: %v, locally %v", hops, err, s,
						errors.Is(got, s), errors.Is(err, s))
				}
			}
			var m1, m2 *kverr.MovedError
			if a, b := errors.As(err, &m1), errors.As(got, &m2); a != b || (a && *m1 != *m2) {
				t.Errorf("%d hops: %q: %+v became %+v", hops, err, m1, m2)
			}
			var c1, c2 *kverr.ConflictError
			if a, b := errors.As(err, &c1), errors.As(got, &c2); a != b ||
				(a && (string(c1.Key) != string(c2.Key) || c1.Current != c2.Current)) {
				t.Errorf("%d hops: %q: %+v became %+v", hops, err, c1, c2)
			}
		}
	}
}

// An earlier release has no bit for ErrOverloaded. It goes by that of ErrBusy.
func TestOverloadPassesForAnEarlierRelease(t *testing.T) {
	got := throughWire(t, fmt.Errorf("%w: the disk is behind", kverr.ErrOverloaded))
	if !errors.Is(got, kverr.ErrOverloaded) || !errors.Is(got, kverr.ErrBusy) {
		t.Errorf("got %q, which must match ErrOverloaded and ErrBusy", got)
	}
}

// The order of the sentinels is part of the protocol: it must never change.
func TestWireErrorsOrder(t *testing.T) {
	want := []error{kverr.ErrNotFound, kverr.ErrConflict, kverr.ErrCrossGroup, kverr.ErrNoOwner,
		kverr.ErrRecovering, kverr.ErrFenced,
		kverr.ErrNoQuorum, kverr.ErrBusy, kverr.ErrNotEnoughReplicas,
		kverr.ErrUnconfirmed, kverr.ErrTooLarge, kverr.ErrEmptyKey, kverr.ErrFull, kverr.ErrStorage,
		kverr.ErrVersionGone, kverr.ErrClosed,
		kverr.ErrInvalid, context.Canceled, context.DeadlineExceeded,
		storage.ErrDisk, storage.ErrDamaged, kverr.ErrNotInteger, kverr.ErrOverflow,
		replog.ErrMisplaced, kverr.ErrOverdue, kverr.ErrOverloaded}
	for i, s := range want {
		if wire.Sentinels[i] != s {
			t.Errorf("bit %d is %v, it was %v", i, wire.Sentinels[i], s)
		}
	}
	if len(wire.Sentinels) > 64 {
		t.Errorf("%d sentinels in a mask of 64 bits", len(wire.Sentinels))
	}
}

func TestErrorCutShort(t *testing.T) {
	for _, err := range remoteSamples()[:6] {
		b := encoded(func(e *codec.Encoder) { wire.PutError(e, err) })
		for i := range b {
			d := codec.Decoder{B: b[:i]}
			if got := wire.ReadError(&d); !errors.Is(got, codec.ErrMalformed) || d.Err == nil {
				t.Fatalf("%q cut at %d of %d: %v", err, i, len(b), got)
			}
		}
	}
}
