package txn

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

// A transaction needs the cluster's time only if its function asks for it, or writes an expiry. If
// the time is unknown then, the run is spoiled, and the call waits before the next one. So it holds
// no lock meanwhile, and keeps nothing that the function has derived from a guess.

// errAwaitsTime spoils such a run.
var errAwaitsTime = fmt.Errorf("%w; the function will run again", kverr.ErrTimeUnknown)

// Now returns the cluster's time. If that is unknown, the result is a guess, and the run is spoiled.
// A snapshot has no second run, so it waits first.
func (tx *Tx) Now() time.Time {
	if !tx.isSnapshot() {
		_ = tx.svc.Config.Time.Settle(tx.ctx) // what the run does next with ctx fails too
	} else if tx.spoiled() == nil {
		if err := tx.svc.State.NeedTime(tx.ctx); err != nil {
			_ = tx.Spoil(err)
		}
	}
	now, err := tx.svc.Config.Time.Now()
	if err != nil {
		_ = tx.Spoil(errAwaitsTime)
	}
	return now
}

// awaitsTime reports whether the run has ended because it needs the time.
func (tx *Tx) awaitsTime() bool {
	return tx.spoiled() == errAwaitsTime //nolint:errorlint // it is never wrapped
}
