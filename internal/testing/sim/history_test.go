//go:build heavy

package sim

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/rig"
)

// outcome is what a client knows of a write.
type outcome = rig.Outcome

const done, conflict, unknown, failed = rig.Done, rig.Conflict, rig.Unknown, rig.Failed

// history is what clients saw.
type history struct {
	rig.History
	values   atomic.Int64
	ledger   ledger
	versions versions
	ticks    ticks
	pairs    pairs
	shown    shown
}

// fresh is a value that was never written.
func (h *history) fresh() string { return fmt.Sprintf("v%d", h.values.Add(1)) }

// finalReads reads at rest everything that was recorded: the registers, the ledger and the banks,
// through every node.
func (w *trial) finalReads() {
	ctx := within(w.t, time.Minute)
	for i := range simNodes {
		n := w.hosts[i].node.Load()
		for k := range registerCount {
			if _, ok := w.read(ctx, n, k, kv.Linearizable()); !ok {
				w.fail("register %d cannot be read through %s at rest", k, nodeID(i))
			}
		}
		for range 2 {
			w.audit(ctx, w.rng(uint64(100+i)), n)
		}
	}
	w.checkShown(ctx)
	lost := 0
	there := map[string]bool{}
	for i, out := range w.history.ledger.lines {
		key := mainKey("line", i)
		_, err := w.hosts[0].node.Load().Get(ctx, key, kv.Linearizable())
		if err == nil {
			there[string(key)] = true
		}
		switch {
		case err != nil && !errors.Is(err, kv.ErrNotFound):
			w.fail("line %d cannot be read at rest: %v", i, err)
		case err != nil && out == done:
			if lost++; !w.plan.lossy {
				w.fail("line %d was acknowledged and is gone", i)
			}
		case err == nil && out == failed:
			w.fail("line %d is there, but its write has failed", i)
		}
	}
	w.finishWatching(there)
	w.trace.add("%d lines, %d acknowledged ones lost", len(w.history.ledger.lines), lost)
}
