package txn

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
)

// pending is the version of what a run has written itself. No entry has it.
var pending = cluster.NewVersion(cluster.GroupID{}, 0, 1)

// writes are the operations of a run. They wait at the caller until the commit.
type writes struct {
	ops  []request.Op
	size request.Size
	// earlier leads from an operation to the one before it on the same key. It lacks the last
	// operations until indexWrites, so a run that only writes does not pay for it.
	earlier []opLink
}

// opLink is the index of an operation plus one, or noOp.
type opLink int32

const noOp opLink = 0

// Write adds an operation, and copies its key and value. A fault spoils the run.
func (tx *Tx) Write(op request.Op) {
	if err := tx.enter(); err == errOver {
		panic("kv: a write to a transaction whose function has returned") // it would be lost
	} else if err != nil {
		return
	}
	defer tx.leave()
	if err := tx.writes.size.Add(&op); err != nil {
		_ = tx.Spoil(err)
		return
	}
	if op.TTL != 0 || op.ExpiresAt != 0 {
		tx.Now() // it spoils the run if the time is unknown
	}
	if op.IsGuard() {
		op.Key, op.Old = bytes.Clone(op.Key), bytes.Clone(op.Old)
		tx.guards = append(tx.guards, op)
		return
	}
	both := slices.Concat(op.Key, op.Value)
	op.Key, op.Value = both[:len(op.Key):len(op.Key)], both[len(op.Key):]
	tx.writes.ops = append(tx.writes.ops, op)
}

// addKeysTo adds the written keys to a set, which may be nil. Each run may write others, so it
// begins anew when the set gets larger than one run can make it.
func (w *writes) addKeysTo(keys map[string]bool) map[string]bool {
	if keys == nil || len(keys)+len(w.ops) > request.MaxBatchOps {
		keys = make(map[string]bool, len(w.ops))
	}
	for i := range w.ops {
		keys[string(w.ops[i].Key)] = true
	}
	return keys
}

// indexWrites notes all operations with their keys.
func (m *memory) indexWrites() {
	w := &m.writes
	for i := len(w.earlier); i < len(w.ops); i++ {
		op := &w.ops[i]
		k := m.keys.find(op.Key)
		if k == nil {
			k = m.keys.add(op.Key)
		}
		w.earlier = append(w.earlier, k.last)
		k.last = opLink(i + 1)
		k.replaced = k.replaced || resets(op)
	}
}

// resets reports whether an operation does not depend on what its key holds.
func resets(op *request.Op) bool { return op.Blind() || op.Kind == request.OpDelete }

// upTo returns what a key holds after the first n operations, if the store has it. The caller owns
// the value.
func (tx *Tx) upTo(n int, key []byte, it request.Item) (_ request.Item, err error) {
	if n == 0 {
		return it, nil
	}
	tx.indexWrites()
	k, w := tx.keys.find(key), &tx.writes
	if k == nil {
		return it, nil
	}
	ops := make([]*request.Op, 0, 4) // that matter, the last one first
	for link := k.last; link != noOp; link = w.earlier[link-1] {
		if int(link) > n {
			continue
		}
		ops = append(ops, &w.ops[link-1])
		if resets(&w.ops[link-1]) {
			break
		}
	}
	if len(ops) == 0 {
		return it, nil
	}
	level := tx.svc.State.Routes.Load().Level
	for _, op := range slices.Backward(ops) {
		if it, err = apply(op, it, tx.svc.Config.Latest(), level); err != nil {
			return it, kverr.AtKey(err, key)
		}
	}
	it.Value = bytes.Clone(it.Value)
	return it, nil
}

// apply foresees what a primary makes of an operation. An expiry counts from this node's clock.
func apply(op *request.Op, old request.Item, now int64, level uint32) (request.Item, error) {
	exists := !old.Version.IsZero()
	it := request.Item{Value: op.Value, Version: pending,
		ExpiresAt: op.Expiry(now, storage.Entry{ExpiresAt: old.ExpiresAt}, exists)}
	switch op.Kind {
	case request.OpDelete:
		return request.Item{}, nil
	case request.OpAdd:
		sum := op.Delta
		if exists {
			var err error
			if sum, err = request.AddTo(old.Value, op.Delta); err != nil {
				return it, err
			}
			it.ExpiresAt = op.CounterExpiry(now, old.ExpiresAt, level)
		}
		it.Value = strconv.AppendInt(nil, sum, 10)
	}
	if it.ExpiresAt == op.ExpiresAt && it.ExpiresAt != 0 && it.ExpiresAt <= now {
		return request.Item{}, nil // for the primary too, a later Add begins at zero
	}
	return it, nil
}

// keysIn returns the written keys that a scan passes, in its order.
func (w *writes) keysIn(q *scan.KeyQuery) (keys [][]byte) {
	for i := range w.ops {
		if op := &w.ops[i]; q.Has(op.Key) && q.Slots.Has(op.Slot) {
			keys = append(keys, op.Key)
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	if q.Reverse {
		slices.Reverse(keys)
	}
	return keys
}
