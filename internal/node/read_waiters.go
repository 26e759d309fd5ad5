package node

import (
	"container/heap"
	"sync"

	"github.com/hessonite/kv/cluster"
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

// baseAdvanced wakes the requests that wait for the base.
func (n *Node) baseAdvanced() {
	n.applied.Notify()
	q := &n.awaited
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.heap) == 0 {
		return
	}
	b := n.engine.Base()
	last, _ := b.History.Last()
	if view, _ := n.link.servedBy(); last.Epoch != q.epoch || view != q.view {
		q.epoch, q.view = last.Epoch, view
		q.heap.End(nil) // whatever its LSN, a version may be gone now, or its slot
	}
	q.heap.Wake(b.LSN)
}
