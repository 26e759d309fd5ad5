package txn

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
)

// This file has the reads that only a snapshot makes. Where this node is the primary, it reads the
// cache as it is now, and keeps the result unless the snapshot has saved one of its keys.

// IsSnapshot reports whether the run is a snapshot.
func (tx *Tx) IsSnapshot() bool { return tx.isSnapshot() }

// pinOf returns the token under which a snapshot has pinned a slot, or nil.
func (tx *Tx) pinOf(slot cluster.Slot) *token {
	for _, t := range tx.known() {
		if t.slots.Has(slot) {
			return t
		}
	}
	return nil
}

// snapshotParts returns the slots of a snapshot, by their primaries.
func (tx *Tx) snapshotParts() (parts []cluster.SlotSet) {
	if tx.query.first != nil {
		return []cluster.SlotSet{tx.query.first.slots}
	}
	for _, t := range tx.known() {
		parts = append(parts, t.slots)
	}
	return parts
}

// notPinned returns the error for a read of a slot that the snapshot lacks.
func (tx *Tx) notPinned(slot cluster.Slot) error {
	tx.query.hasLeft.Store(true)
	return &kverr.MovedError{Slot: slot}
}

// readSnapshot sends a read with the token under which its slot was pinned.
func (tx *Tx) readSnapshot(slot cluster.Slot, m *message) (answer, error) {
	if tx.query.first != nil {
		a, done, err := tx.readFirst(slot, *m)
		if done || err != nil {
			return a, err
		}
	}
	t := tx.pinOf(slot)
	if t == nil {
		return answer{}, tx.notPinned(slot)
	}
	m.run.Tokens = []uint64{t.value}
	a, err := tx.svc.send(tx.ctx, slot, m)
	if errors.Is(err, kverr.ErrConflict) {
		err = conflict.ErrSnapshotGone
	}
	return a, err
}

// Count returns how many entries Scan would yield in a snapshot. The primaries count them. If can
// is false, the caller has to scan, because a key expires up to o.LastsUntil.
func (tx *Tx) Count(prefix []byte, o request.ScanOptions) (count int, can bool, _ error) {
	if err := tx.enter(); err != nil {
		return 0, true, err
	}
	defer tx.leave()
	s, err := tx.newScan(prefix, &o, true)
	if err != nil {
		return 0, true, tx.Spoil(err)
	}
	if s.q.IsEmpty() {
		return 0, true, nil
	}
	var parts []cluster.SlotSet
	unpinned := s.q.Slots
	for _, pinned := range tx.snapshotParts() {
		part := pinned.Intersect(s.q.Slots)
		if part.IsEmpty() {
			continue
		}
		parts, unpinned = append(parts, part), unpinned.Minus(part)
	}
	if !unpinned.IsEmpty() {
		return 0, true, tx.Spoil(tx.notPinned(firstOf(unpinned)))
	}
	var total atomic.Int64
	err = inParallel(parts, func(slots cluster.SlotSet) error {
		count, err := tx.countIn(slots, s.q, o.LastsUntil)
		total.Add(int64(count))
		return err
	})
	if errors.Is(err, read.ErrExpiring) {
		return 0, false, nil
	}
	if err != nil {
		return 0, true, tx.Spoil(err)
	}
	return min(int(total.Load()), s.q.Limit), true, nil
}

// countIn counts in slots that were pinned at one primary.
func (tx *Tx) countIn(
	slots cluster.SlotSet, q scan.KeyQuery, lastsUntil int64,
) (count int, _ error) {
	m := &message{kind: msgCount, query: q, yes: true, lastsUntil: lastsUntil}
	m.query.Slots, m.query.Bytes = slots, read.PageBytes
	for count < q.Limit {
		m.query.Limit = q.Limit - count
		a, _, err := tx.read(firstOf(slots), m)
		if err != nil {
			return 0, err
		}
		if a.expiring {
			return 0, read.ErrExpiring
		}
		if !a.served.Equal(slots) || (a.cursor != nil && !m.query.Has(a.cursor)) {
			return 0, fmt.Errorf("%w: a count that makes no progress", codec.ErrMalformed)
		}
		count += a.count
		if a.cursor == nil {
			break
		}
		m.query.Range, m.yes = m.query.After(a.cursor, q.Reverse), false
	}
	return count, nil
}

// AppendKeys is read.Server.AppendKeys for a snapshot. If it returns false, it has added nothing.
// The caller then scans, and so also learns of any error.
func (tx *Tx) AppendKeys(to *storage.List, prefix []byte, o request.ScanOptions, cut int) bool {
	slot, tagged := cluster.PrefixSlot(prefix)
	if !tagged || tx.checkPrefix(prefix) != nil {
		return false
	}
	keys := *to
	passed := storage.PrefixRange(prefix).Between(o.From, o.To)
	done := tx.readPresent(slot, &passed, nil, func(run *conflict.Run) bool {
		done, err := tx.svc.Reads.AppendKeys(tx.ctx, &keys, prefix, o, cut)
		if !done || err != nil {
			return false
		}
		if keys.Len()-to.Len() == o.Most() {
			last := slices.Concat(prefix[:cut], keys.At(keys.Len()-1))
			passed = passed.Through(last, o.Reverse)
		}
		return tx.svc.Table.IsRangeUnwritten(run, passed)
	})
	if done {
		*to = keys
	}
	return done
}

// CachedValues is read.Server.CachedValues for a snapshot.
func (tx *Tx) CachedValues(to *storage.List, keys [][]byte) (done bool, lacking int) {
	isOutside := func(key []byte) bool { return !bytes.HasPrefix(key, tx.prefix) }
	if len(keys) == 0 || slices.ContainsFunc(keys, isOutside) {
		return false, 0
	}
	done = tx.readPresent(cluster.KeySlot(keys[0]), nil, keys, func(run *conflict.Run) bool {
		var isCached bool
		isCached, lacking = tx.svc.Reads.CachedValues(tx.ctx, to, keys, request.ReadOptions{})
		return isCached && tx.svc.Table.AreKeysUnwritten(run, keys)
	})
	return done, lacking
}

// readPresent calls read if this node holds the snapshot of a slot, and the store shows what that
// has pinned of a range or of some keys. It reports whether read has returned true, for the store
// that was pinned.
func (tx *Tx) readPresent(
	slot cluster.Slot, in *storage.Range, keys [][]byte, read func(*conflict.Run) bool,
) bool {
	svc := tx.svc
	t, s := tx.pinOf(slot), svc.State.Serving.Load()
	if t == nil || s == nil || !s.Slots.Has(slot) || tx.enter() != nil {
		return false
	}
	defer tx.leave()
	run, err := svc.Table.Check(tx.id, []uint64{t.value}, s)
	if err != nil || svc.Reads.AwaitPinned(tx.ctx, s, run, in, keys) != nil {
		return false
	}
	return read(run) && svc.State.Serving.Load() == s
}
