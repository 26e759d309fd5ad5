package txn

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
)

// A guard makes a transaction depend on a key that keeps its value, such as that of a lock.
//
// Within one group it is a condition of the commit. Across groups, a checked read would not do. The
// groups show the writes one after the other, so the lock's next holder could still Get an old
// value in one of them, and overwrite the guarded write with what follows from it. So a guard is
// prepared as an intent of its own, which keeps others from changing the value. That intent ends
// last: when the transaction is aborted, or when all its other intents are resolved. The caller
// knows when that is so. Without the caller, the home tells: it has no decision any more.
//
// Such intents exclude neither each other, nor reads, nor renewals of the lock.

var errUnguarded = errors.New("the guard of the transaction is not met")

// checkGuards returns an error that ends the call, unless all guarded keys have their values. A
// conflict in the commit does not tell that: it may come from a receipt, which names any key.
func (tx *Tx) checkGuards() error {
	keys := make([][]byte, len(tx.guards))
	for i := range keys {
		keys[i] = tx.guards[i].Key
	}
	items, err := tx.svc.Reads.GetMany(tx.ctx, keys, request.ReadOptions{Linearizable: true})
	for i, it := range items {
		if it.Version.IsZero() || !bytes.Equal(it.Value, tx.guards[i].Old) {
			return kverr.Both(errUnguarded, &kverr.ConflictError{Key: keys[i], Current: it.Version})
		}
	}
	return err
}

// commitGuarded is commit for a run with guards.
func (tx *Tx) commitGuarded() (cluster.Version, error) {
	if err := tx.svc.State.Need(tx.ctx, feature.SharedIntents, "Guard"); err != nil {
		return cluster.Version{}, err
	}
	if len(tx.writes.ops) == 0 {
		return cluster.Version{}, tx.checkGuards()
	}
	v, err := tx.commitOps(slices.Concat(tx.guards, tx.writes.ops))
	if c, ok := errors.AsType[*kverr.ConflictError](err); ok && len(c.Key) > 0 && isLoss(err) {
		err = cmp.Or(tx.checkGuards(), err)
	}
	return v, err
}
