package node

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// appendOnce checks the conditions, appends one entry and applies it, under the locks of the shards
// concerned. It returns the LSN of the entry (0 if there was nothing to write), and the highest LSN
// that the outcome depends on.
func (n *Node) appendOnce(r *reign, ops []Op, sc *scratch) (lsn, seen cluster.LSN, err error) {
	shard := ops[0].slot.Shard()
	single := true
	for i := range ops {
		single = single && ops[i].slot.Shard() == shard
	}
	if single {
		n.engine.Lock(shard)
		lsn, seen, err = n.appendLocked(r, ops, sc)
		n.engine.Unlock(shard)
	} else {
		var m shardMask
		for i := range ops {
			s := ops[i].slot.Shard()
			m[s/64] |= 1 << (s % 64)
		}
		m.each(n.engine.Lock)
		lsn, seen, err = n.appendLocked(r, ops, sc)
		m.each(n.engine.Unlock)
	}
	if errors.Is(err, ErrStorage) {
		n.fault(err)
	}
	return lsn, seen, err
}

func (n *Node) appendLocked(r *reign, ops []Op, sc *scratch) (lsn, seen cluster.LSN, err error) {
	// The slots may have been released since the caller looked them up (write_gate.go). Then no
	// condition is checked.
	s := n.serving.Load()
	if s == nil || s.reign != r || !ownsAll(s.slots, ops) {
		return 0, 0, both(ErrNoOwner, errGateClosed)
	}
	now := int64(0)
	sc.reset()
	size, deletes, keeps := 0, true, false
	for i := range ops {
		op := &ops[i]
		if now == 0 && (!op.blind() || op.TTL != 0) {
			now = n.wall()
		}
		var cur storage.Entry
		ok := false
		switch {
		case !op.blind():
			cur, ok = n.lookLocked(op, sc)
			seen = max(seen, cur.LSN)
		case n.disk != nil:
			// An engine on disk may have to look up the old entry in any case. It is better to do
			// that here than during its commit.
			n.disk.Sight(op.slot, op.Key)
		}
		alive := ok && !cur.Tombstone && (cur.ExpiresAt == 0 || cur.ExpiresAt > now)
		if err := n.check(r, op, cur, alive); err != nil {
			if entryExpired(cur, ok, alive) {
				// The error tells that the entry is gone. Its deletion has to be in the log before
				// anybody sees that.
				return n.expireLocked(r, op, sc, seen, err)
			}
			return 0, seen, err
		}
		rec := record.Record{Slot: op.slot, Key: op.Key}
		switch op.Kind {
		case OpRequire:
			if !entryExpired(cur, ok, alive) {
				continue
			}
			// The batch depends on the entry being gone, so the deletion goes into the same log
			// entry.
			rec.Tombstone = true
		case OpDelete:
			if !ok || cur.Tombstone {
				continue
			}
			rec.Tombstone = true
		case OpSet:
			rec.Value, rec.ExpiresAt = op.Value, op.expiry(now, cur, alive)
		case OpExpire:
			if entryExpired(cur, ok, alive) {
				return n.expireLocked(r, op, sc, seen, nothingAt(op.Key))
			}
			if !alive {
				return 0, seen, nothingAt(op.Key)
			}
			rec.Value, rec.ExpiresAt, keeps = cur.Value, op.expiry(now, cur, false), true
		}
		deletes = deletes && rec.Tombstone
		size += rec.Size()
		// A log entry has only one record of a key: what the key holds in the end.
		if j := sc.find(op.Key); j >= 0 {
			sc.recs[j] = rec
		} else {
			sc.add(rec, len(ops))
		}
	}
	if len(sc.recs) == 0 {
		return 0, seen, nil
	}
	if keeps {
		if err := checkRecords(sc.recs); err != nil {
			return 0, 0, err
		}
	}
	if deletes { // deletions make room
		size = 0
	}
	sc.need = size
	if err := n.engine.Reserve(size); err != nil {
		return 0, 0, both(ErrFull, err)
	}
	defer n.engine.Release(size)
	lsn, err = n.commitLocked(r, sc.recs)
	return lsn, seen, err
}

// commitLocked appends one entry to the log and applies it. The caller holds the locks of the
// shards concerned.
func (n *Node) commitLocked(r *reign, recs []record.Record) (cluster.LSN, error) {
	if !n.mayAppend(r, recs) {
		return 0, both(ErrNoOwner, errGateClosed)
	}
	lsn, err := n.ring.append(r.epoch, recs)
	if err != nil {
		return 0, both(ErrFenced, err)
	}
	if err := n.engine.Apply(lsn, recs); err != nil {
		return lsn, fmt.Errorf("%w: apply %d: %w", ErrStorage, lsn, err)
	}
	return lsn, nil
}

// entryExpired reports whether the store still has an entry that has expired. An entry with LSN 0
// is not in the store: an earlier operation of the same batch would write it.
func entryExpired(cur storage.Entry, ok, alive bool) bool {
	return ok && !cur.Tombstone && !alive && cur.LSN != 0
}

// expireLocked appends the deletion of an expired entry, because a refused operation reports that
// entry as gone. It returns why, the error of that operation.
func (n *Node) expireLocked(
	r *reign, op *Op, sc *scratch, seen cluster.LSN, why error,
) (cluster.LSN, cluster.LSN, error) {
	sc.recs = append(sc.one[:0], record.Record{Slot: op.slot, Key: op.Key, Tombstone: true})
	lsn, err := n.commitLocked(r, sc.recs)
	if err != nil {
		return 0, seen, err
	}
	return 0, max(seen, lsn), why
}

// lookLocked returns what a key holds for an operation: what an earlier operation of the same batch
// wrote, or else what the log says.
func (n *Node) lookLocked(op *Op, sc *scratch) (storage.Entry, bool) {
	if j := sc.find(op.Key); j >= 0 {
		b := &sc.recs[j]
		return storage.Entry{Key: b.Key, Value: b.Value, ExpiresAt: b.ExpiresAt,
			Tombstone: b.Tombstone}, true
	}
	return n.engine.Current(op.slot, op.Key)
}

// blind reports whether the operation does the same, whatever its key holds.
func (op *Op) blind() bool { return op.Kind == OpSet && op.Cond == CondNone && !op.KeepTTL }

// check returns a ConflictError if the key does not hold what the operation's condition demands.
func (n *Node) check(r *reign, op *Op, cur storage.Entry, alive bool) error {
	met := true
	switch op.Cond {
	case CondAbsent:
		met = !alive
	case CondExists:
		met = alive
	case CondValue:
		met = alive && bytes.Equal(cur.Value, op.Old)
	case CondVersion:
		if op.Version.IsZero() {
			met = !alive
		} else {
			met = alive && n.versionAt(r, cur.LSN) == op.Version
		}
	}
	if met {
		return nil
	}
	e := &ConflictError{Key: bytes.Clone(op.Key)}
	if alive {
		e.Current = n.versionAt(r, cur.LSN)
	}
	return e
}

func (op *Op) expiry(now int64, cur storage.Entry, alive bool) int64 {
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
