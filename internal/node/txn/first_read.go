package txn

import (
	"context"
	"errors"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// A query's snapshot of one group on another node takes no round trip of its own. Its first read
// asks the primary to pin it, and gets the token with the answer.

// errNotPinned ends a run whose first read has not got its snapshot, although a cut may.
var errNotPinned = errors.New("the first read has not pinned its snapshot")

// pinScope is what a primary pins before it answers a read.
type pinScope struct {
	prefix []byte
	slots  cluster.SlotSet
}

// firstRead is the part of such a snapshot that its parallel reads share.
type firstRead struct {
	pinScope
	once sync.Once
	err  error // why there is no snapshot
}

// readQueryCut calls f with a snapshot of some slots, and again with a later one if that could not
// be pinned. hasLeft reports whether f has tried to read another slot.
func (svc *Service) readQueryCut(
	ctx context.Context, prefix []byte, slots cluster.SlotSet, f func(*Tx) error,
) (hasLeft bool, _ error) {
	parts := svc.ownedParts(slots)
	if len(parts) == 1 && !svc.isHere(firstOf(parts[0])) {
		tx := &Tx{svc: svc, ctx: ctx, id: request.RunID{Age: svc.newAge()}, mode: conflict.Cut,
			prefix: prefix, memory: new(memory)}
		tx.query.pins = true
		tx.query.first = &firstRead{pinScope: pinScope{prefix, parts[0]}}
		_, err := tx.run(f)
		if tx.query.first.err != errNotPinned {
			return tx.query.hasLeft.Load(), err
		}
	}
	tx, err := svc.cut(ctx, cutRequest{prefix: prefix, slots: slots, ofQuery: true})
	if err != nil {
		return false, err
	}
	_, err = tx.run(f)
	return tx.query.hasLeft.Load(), err
}

// readFirst sends a read that pins the snapshot, unless another has. If it returns neither true nor
// an error, the caller sends the read as usual.
func (tx *Tx) readFirst(slot cluster.Slot, m message) (a answer, done bool, _ error) {
	first := tx.query.first
	if !first.slots.Has(slot) {
		return a, false, tx.notPinned(slot)
	}
	first.once.Do(func() {
		m.pin, done = &first.pinScope, true
		a, first.err = tx.send(slot, &m)
		switch {
		case first.err == nil:
			tx.mu.Lock()
			defer tx.mu.Unlock()
			t := tx.tokenFor(a.token, slot)
			t.slots, t.pinned = first.slots, true
			t.logEnd = a.version
		case isLoss(first.err), errors.Is(first.err, kverr.ErrVersionGone),
			errors.Is(first.err, kverr.ErrTooLarge):
			first.err = errNotPinned
		}
	})
	return a, done, first.err
}

// pinAndRead is the primary's side of readFirst.
func (svc *Service) pinAndRead(ctx context.Context, s *state.Ownership, m message) (answer, error) {
	if !m.pin.slots.Minus(s.Set).IsEmpty() { // the caller has missed a split
		return answer{}, conflict.ErrBroken
	}
	lock := &message{kind: msgLock, run: m.run, hold: svc.Config.Stretch(firstHold), yes: true,
		ofQuery: true}
	lock.query.Range, lock.query.Slots = storage.PrefixRange(m.pin.prefix), m.pin.slots
	pinned, err := svc.answerLock(ctx, s, lock)
	if err != nil {
		return answer{}, err
	}
	m.pin, m.run.Tokens = nil, []uint64{pinned.token}
	a, err := svc.answerRead(ctx, s, &m)
	if err != nil {
		svc.Table.End(m.run.ID) // the caller has no token that would lead it here
		return answer{}, err
	}
	a.token = pinned.token
	a.version = svc.logEnd(s)
	return a, nil
}
