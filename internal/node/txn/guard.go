package txn

import (
	"bytes"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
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

// commitGuarded is commit for a run with guards.
//
// A refusal of the commit does not end the call. The run may have taken the guarded value from a
// read that is no longer so, and a refusal that comes from a receipt may name any key. So the next
// run reads the guarded keys, as a run without writes does.
func (tx *Tx) commitGuarded() (cluster.Version, error) {
	if len(tx.writes.ops) == 0 {
		return cluster.Version{}, tx.readGuards()
	}
	if tx.refused {
		if err := tx.readGuards(); err != nil {
			return cluster.Version{}, err
		}
	}
	return tx.commitOps(slices.Concat(tx.guards, tx.writes.ops))
}

// readGuards returns an error that ends the call, unless all guarded keys have their values.
func (tx *Tx) readGuards() error {
	keys := make([][]byte, len(tx.guards))
	for i := range keys {
		keys[i] = tx.guards[i].Key
	}
	items, _, err := tx.get(keys, true)
	for i := 0; err == nil && i < len(keys); i++ {
		if it := items[i]; it.Version.IsZero() || !bytes.Equal(it.Value, tx.guards[i].Old) {
			err = kverr.Both(errUnguarded, &kverr.ConflictError{Key: keys[i], Current: it.Version})
		}
	}
	return err
}

// namesAKey reports whether a run has lost because a condition on a key was not met.
func namesAKey(loss error) bool {
	c, ok := errors.AsType[*kverr.ConflictError](loss)
	return ok && len(c.Key) > 0
}
