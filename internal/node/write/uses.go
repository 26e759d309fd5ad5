package write

import (
	"slices"

	"github.com/hessonite/kv/internal/node/request"
)

// Prepared additions to one key do not exclude each other, so each must be sure to succeed in any
// order. The limits see to that without any bookkeeping. A slot has at most 1<<16 intents, so their
// additions to a key are within 1<<61, and no sum reaches 1<<63.
const (
	maxSharedCounter = 1 << 62
	maxSharedDelta   = 1 << 45 // of all additions of one write to one key, without their signs
)

// usesLocked tells what a write does with the key of each operation. It returns nil if the write
// owns all its keys, or if their uses make no difference now.
func (srv *Server) usesLocked(ops []request.Op, sc *scratch) []request.Use {
	run := sc.writer.Run
	if _, some := srv.table.Intents(); !some && (run == nil || run.Stager == nil) {
		return nil
	}
	mayShare := func(op request.Op) bool { return op.IsGuard() || run != nil && isPlainAdd(&op) }
	if !renews(ops) && !slices.ContainsFunc(ops, mayShare) {
		return nil
	}
	sc.now = srv.cfg.Earliest() // the operations must find the same entries expired
	keys := make(map[string]keyUse, len(ops))
	for i := range ops {
		k := keys[string(ops[i].Key)]
		k.add(&ops[i], run != nil)
		keys[string(ops[i].Key)] = k
	}
	uses := make([]request.Use, len(ops))
	for i := range ops {
		k := keys[string(ops[i].Key)]
		if renews(ops) {
			k.use = request.Renews
		}
		if k.use != request.Owns && k.fits(srv, &ops[i], sc.now) {
			uses[i] = k.use
		}
	}
	return uses
}

func isPlainAdd(op *request.Op) bool {
	return op.Kind == request.OpAdd && op.Cond == request.CondNone
}

// keyUse is what the operations of one write would do with one key.
type keyUse struct {
	ops    int
	use    request.Use
	moved  int64 // by its additions, without their signs
	shapes bool  // an addition has options for the entry that it may make
	expiry bool  // one of these options is an expiry
}

// add counts an operation. Outside a run an addition owns its key, because its caller gets the sum.
func (k *keyUse) add(op *request.Op, inRun bool) {
	use := request.Owns
	switch {
	case op.IsGuard():
		use = request.Guards
	case inRun && isPlainAdd(op) && -maxSharedDelta <= op.Delta && op.Delta <= maxSharedDelta:
		k.expiry = k.expiry || op.TTL != 0 || op.ExpiresAt != 0
		k.shapes = k.shapes || k.expiry || op.Evictable
		if k.moved += max(op.Delta, -op.Delta); k.moved <= maxSharedDelta {
			use = request.Adds
		}
	}
	k.ops++
	if k.ops > 1 && use != k.use {
		use = request.Owns
	}
	k.use = use
}

// fits reports whether what a key holds allows the use.
func (k *keyUse) fits(srv *Server, op *request.Op, now int64) bool {
	cur, ok := srv.engine.Current(op.Slot, op.Key)
	switch {
	case !ok || cur.Tombstone:
		return !k.shapes // or the order of the additions would decide what the entry is like
	case !isAlive(&cur, now):
		return false // the write will replace or delete it
	case k.use != request.Adds:
		return true
	case k.expiry && cur.ExpiresAt == 0:
		return false // the addition changes more than the sum
	}
	n, err := request.AddTo(cur.Value, 0)
	return err == nil && -maxSharedCounter < n && n < maxSharedCounter
}

// sums returns what an admitted write adds to each key whose use is Adds.
func (sc *scratch) sums(ops []request.Op) (sums map[string]int64) {
	for i, use := range sc.writer.Uses {
		if use != request.Adds {
			continue
		}
		if sums == nil {
			sums = map[string]int64{}
		}
		sums[string(ops[i].Key)] += ops[i].Delta
	}
	return sums
}
