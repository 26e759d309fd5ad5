package node

import (
	"container/heap"
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// waiter waits for the commit point, or for what this node's own store has committed, to reach lsn.
type waiter struct {
	lsn   cluster.LSN
	index int // in its heap; -1: in none
	done  chan error
}

// waiter returns a new waiter or a used one. The pool is the reign's own, because a channel that
// was made in one testing/synctest bubble must not be used in another.
func (g *reign) waiter() *waiter {
	if w, ok := g.spare.Get().(*waiter); ok {
		return w
	}
	return &waiter{done: make(chan error, 1)}
}

// waitHeap orders waiters by LSN.
type waitHeap []*waiter

func (h waitHeap) Len() int           { return len(h) }
func (h waitHeap) Less(i, j int) bool { return h[i].lsn < h[j].lsn }
func (h waitHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i]; h[i].index, h[j].index = i, j }
func (h *waitHeap) Push(x any)        { w := x.(*waiter); w.index = len(*h); *h = append(*h, w) }
func (h *waitHeap) Pop() any {
	old := *h
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	w.index = -1
	return w
}

// wake ends every wait for lsn or less, without an error.
func (h *waitHeap) wake(lsn cluster.LSN) {
	for len(*h) > 0 && (*h)[0].lsn <= lsn {
		heap.Pop(h).(*waiter).done <- nil
	}
}

// end ends every wait with err.
func (h *waitHeap) end(err error) {
	for _, w := range *h {
		w.index = -1
		w.done <- err
	}
	clear(*h)
	*h = (*h)[:0]
}

// confirm waits until an answer that depends on the record at lsn may be given. Every member in
// sync must have the record, and the lease must be valid after that.
func (n *Node) confirm(ctx context.Context, r *reign, lsn cluster.LSN) error {
	if err := r.wait(ctx, lsn); err != nil {
		if errors.Is(err, kverr.ErrFenced) {
			return kverr.ErrFenced
		}
		return err
	}
	switch {
	case r.fenced.Load():
		return kverr.ErrFenced
	case !n.lease.valid():
		return kverr.ErrLapsed
	}
	return nil
}
