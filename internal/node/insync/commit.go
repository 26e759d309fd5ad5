package insync

import (
	"container/heap"
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/internal/wait"
)

// advance computes the commit point, and wakes the requests whose LSN it has reached. The caller
// holds mu.
func (g *Term) advance() {
	waitedFor := g.last
	if len(g.required) == 0 && !g.durable {
		g.Solo.Store(true)
		g.waiters.WakeAfter(1<<63-1, waitedFor)
		g.toCommit.Advance(uint64(g.Log.Last()))
		g.Log.Commits.Notify()
		return
	}
	if g.Solo.Swap(false) {
		// Until now the set was this node alone. So everything that is in the log at this moment is
		// on every member of it.
		_, end := g.Log.Bounds()
		g.commit.Store(max(g.commit.Load(), uint64(end)))
		g.toCommit.Advance(uint64(end))
	}
	low := cluster.LSN(1<<63 - 1)
	if g.durable {
		low = g.own
	}
	furthestBehind := cluster.LSN(1<<63 - 1)
	for id, r := range g.required {
		if r.acked < furthestBehind {
			furthestBehind, g.last = r.acked, wait.Holder{Node: id.Node, Link: r.link}
		}
	}
	low = min(low, furthestBehind)
	if uint64(low) <= g.commit.Load() {
		return
	}
	g.commit.Store(uint64(low))
	g.waiters.WakeAfter(low, waitedFor)
	g.toCommit.Advance(uint64(low))
	g.Log.Commits.Notify()
}

// CommittedHere records up to where this node's own store has committed.
func (g *Term) CommittedHere(lsn cluster.LSN) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if lsn > g.own {
		g.own = lsn
		g.locals.Wake(lsn)
		g.advance()
	}
}

// Committed returns the commit point.
func (g *Term) Committed() cluster.LSN {
	if g.Solo.Load() {
		_, end := g.Log.Bounds()
		return end
	}
	return cluster.LSN(g.commit.Load())
}

// HasCommitted reports whether Wait has nothing to wait for. It takes no lock.
func (g *Term) HasCommitted(lsn cluster.LSN) bool {
	return g.Solo.Load() || cluster.LSN(g.commit.Load()) >= max(lsn, g.Inherited)
}

// DrainedTo returns Drained.
func (g *Term) DrainedTo() cluster.LSN { return cluster.LSN(g.Drained.Load()) }

// Wait waits until the commit point has reached lsn and the end of the inherited log. A new primary
// must answer nothing before every member in sync holds the log that it took over. Errors match
// ErrUnconfirmed.
func (g *Term) Wait(ctx context.Context, lsn cluster.LSN) error {
	if g.Solo.Load() {
		return g.live(lsn)
	}
	lsn = max(lsn, g.Inherited)
	if cluster.LSN(g.commit.Load()) >= lsn {
		return g.live(lsn)
	}
	if g.durable && trace.Of(ctx) != nil {
		_ = g.WaitHere(ctx, lsn) // only to tell this node's disk from the replicas
	}
	g.mu.Lock()
	if err := g.live(lsn); err != nil {
		g.mu.Unlock()
		return err
	}
	if g.Solo.Load() || cluster.LSN(g.commit.Load()) >= lsn {
		g.mu.Unlock()
		return nil
	}
	return g.await(ctx, lsn, &g.waiters)
}

// Waited reports whether anything waits for the commit point.
func (g *Term) Waited() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiters) > 0
}

// WaitHere waits until this node's own store has committed lsn. Errors match ErrUnconfirmed.
func (g *Term) WaitHere(ctx context.Context, lsn cluster.LSN) error {
	if !g.durable {
		return nil
	}
	g.mu.Lock()
	if g.own >= lsn {
		g.mu.Unlock()
		return nil
	}
	if g.Fenced.Load() {
		g.mu.Unlock()
		return ErrFencedWait
	}
	return g.await(ctx, lsn, &g.locals)
}

// await waits for lsn in one of the heaps. The caller holds mu, and await releases it.
func (g *Term) await(ctx context.Context, lsn cluster.LSN, in *wait.LSNHeap) error {
	w := g.waiter()
	w.LSN, w.Holder = lsn, g.last
	heap.Push(in, w)
	g.mu.Unlock()
	defer g.spare.Put(w)
	if in == &g.locals {
		defer trace.Begin(ctx, trace.Disk).End()
	} else if timer := trace.Begin(ctx, trace.Replica); timer.On() {
		defer func() { blame(timer, w.Holder) }()
	}
	select {
	case err := <-w.Done:
		return err
	case <-ctx.Done():
	}
	g.mu.Lock()
	if w.Index >= 0 {
		heap.Remove(in, w.Index)
		w.Holder = g.last
	}
	g.mu.Unlock()
	select {
	case err := <-w.Done: // it was woken at the same moment
		return err
	default:
	}
	return kverr.Both(kverr.ErrUnconfirmed, ctx.Err())
}

// blame divides a wait for a replica between its link and the replica itself.
func blame(t trace.Timer, h wait.Holder) {
	took := t.Stop()
	t.Add(trace.Wait{Cause: trace.Network, Node: string(h.Node), Took: min(took, h.Link)})
	t.Add(trace.Wait{Cause: trace.Replica, Node: string(h.Node), Took: took - h.Link})
}

// ErrFencedWait is the error of a wait that Fence has ended.
var ErrFencedWait = kverr.Both(kverr.ErrUnconfirmed, kverr.ErrFenced)

// live returns the error for a wait that can no longer succeed, or nil. What a hand-over has
// drained was committed with a valid lease, so a wait for it succeeds even if it begins late.
func (g *Term) live(lsn cluster.LSN) error {
	if g.Fenced.Load() && lsn > g.DrainedTo() {
		return ErrFencedWait
	}
	return nil
}

// waiter returns a new waiter or a used one. The pool is the term's own, because a channel that
// was made in one testing/synctest bubble must not be used in another.
func (g *Term) waiter() *wait.Waiter {
	if w, ok := g.spare.Get().(*wait.Waiter); ok {
		return w
	}
	return &wait.Waiter{Done: make(chan error, 1)}
}
