package uplink

import (
	"container/heap"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/wait"
)

// versionWaiters are the requests that wait until the base has applied a version. A record wakes
// only those whose LSN it reaches. mu is taken before the engine's lock of its base.
type versionWaiters struct {
	mu    sync.Mutex
	heap  wait.LSNHeap
	epoch cluster.Epoch // the last one of the base's history, when it was last looked at
	view  uint64        // by which the primary served then
}

// add returns a waiter that is done when the base next advances to lsn or beyond, or in another
// epoch or view. The caller then looks at the base, and calls remove.
func (q *versionWaiters) add(lsn cluster.LSN) *wait.Waiter {
	w := &wait.Waiter{LSN: lsn, Done: make(chan error, 1)}
	q.mu.Lock()
	defer q.mu.Unlock()
	heap.Push(&q.heap, w)
	return w
}

// remove ends a wait. w may be nil.
func (q *versionWaiters) remove(w *wait.Waiter) {
	if w == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.Index >= 0 {
		heap.Remove(&q.heap, w.Index)
	}
}

// BaseAdvanced wakes the requests that wait for the base.
func (l *Tracker) BaseAdvanced() {
	l.Applied.Notify()
	q := &l.awaited
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.heap) == 0 {
		return
	}
	b := l.cfg.Engine.Base()
	last, _ := b.History.Last()
	if view, _ := l.ServedBy(); last.Epoch != q.epoch || view != q.view {
		q.epoch, q.view = last.Epoch, view
		q.heap.End(nil) // whatever its LSN, a version may be gone now, or its slot
	}
	q.heap.Wake(b.LSN)
}

// Holds returns ErrVersionGone unless a version lies on this node's history.
func (l *Tracker) Holds(v cluster.Version) error {
	if !replog.IsPartOf(l.cfg.Engine.Base().History, v) {
		return fmt.Errorf("%w: %v; a failover has dropped it, or it is of another group",
			kverr.ErrVersionGone, v)
	}
	return nil
}

// LacksEpoch reports whether a version is of a later epoch than this node has heard of.
func (l *Tracker) LacksEpoch(v cluster.Version) bool {
	h := l.cfg.Engine.Base().History
	last, _ := h.Last()
	return v.Group() == h.Group && last.Epoch < v.Epoch()
}

// WaitApplied waits until the base has applied a version. It returns ErrLookAgain as soon as still
// returns false: then the base may never apply it.
func (l *Tracker) WaitApplied(ctx context.Context, v cluster.Version, still func() bool) error {
	var reached *wait.Waiter // nil in the first round, which is the last one for most reads
	defer func() { l.awaited.remove(reached) }()
	for {
		moved := l.state.Moved.Wait()
		if !still() {
			return kverr.ErrLookAgain
		}
		b := l.cfg.Engine.Base()
		if v.Group() != b.History.Group && !replog.IsPartOf(b.History, v) {
			return fmt.Errorf("%w: %v is of another group", kverr.ErrVersionGone, v)
		}
		// A former primary may hold as many records as the new one and more, of which it has yet to
		// drop the last. Then it has not heard of the version's epoch. A version that is not part
		// of the history will not come, whatever its LSN.
		if !l.LacksEpoch(v) && (b.LSN >= v.LSN() || !replog.IsPartOf(b.History, v)) {
			return l.Holds(v)
		}
		if reached == nil {
			reached = l.awaited.add(v.LSN())
			continue // the base may have got there just before
		}
		select {
		case <-reached.Done:
			reached = nil
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("wait for version %v: %w", v, ctx.Err())
		}
	}
}

// WaitFresh waits until the base is what the primary held at most max before the call. One probe of
// the primary is enough for that. WaitFresh waits for the answer, and until the base has applied
// what the answer names. It asks for another probe only if no answer comes.
func (l *Tracker) WaitFresh(ctx context.Context, max time.Duration) error {
	asOf := l.cfg.Clock.Now() - max
	var tick <-chan time.Time
	for again := false; ; {
		ch := l.Applied.Wait()
		a := l.Link()
		if a == nil || !a.CaughtUp.Load() {
			return l.ErrNoLink()
		}
		if at, ok := a.Probes.fresh(l.cfg.Engine.Base().LSN); ok && at >= asOf {
			return nil
		}
		if again || !a.Probes.asked(asOf) {
			a.Probes.want()
			a.WakeAck()
		}
		if tick == nil {
			t := time.NewTicker(l.cfg.LinkTimeout / 4)
			defer t.Stop()
			tick = t.C
		}
		again = false
		select {
		case <-ch:
		case <-a.Done:
		case <-tick:
			again = true // a primary without a lease answers no probe
		case <-ctx.Done():
			return fmt.Errorf("wait for a fresh replica: %w", ctx.Err())
		}
	}
}
