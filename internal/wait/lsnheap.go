package wait

import (
	"container/heap"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Waiter waits for the commit point, or for what this node's own store has committed, to reach LSN.
type Waiter struct {
	LSN    cluster.LSN
	Index  int // in its heap; -1: in none
	Done   chan error
	Holder Holder // whom it has waited for in the end
}

// Holder is a replica that holds the commit point back.
type Holder struct {
	Node cluster.NodeID
	Link time.Duration // the last round trip to its host; endless if that does not answer
}

// LSNHeap orders waiters by LSN.
type LSNHeap []*Waiter

func (h LSNHeap) Len() int { return len(h) }

func (h LSNHeap) Less(i, j int) bool { return h[i].LSN < h[j].LSN }

func (h LSNHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i]; h[i].Index, h[j].Index = i, j }

func (h *LSNHeap) Push(x any) { w := x.(*Waiter); w.Index = len(*h); *h = append(*h, w) }

func (h *LSNHeap) Pop() any {
	old := *h
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	w.Index = -1
	return w
}

// Wake ends every wait for lsn or less, without an error.
func (h *LSNHeap) Wake(lsn cluster.LSN) { h.WakeAfter(lsn, Holder{}) }

// WakeAfter is Wake that tells the waiters whom they have waited for.
func (h *LSNHeap) WakeAfter(lsn cluster.LSN, by Holder) {
	for len(*h) > 0 && (*h)[0].LSN <= lsn {
		w := heap.Pop(h).(*Waiter)
		w.Holder = by
		w.Done <- nil
	}
}

// End ends every wait with err.
func (h *LSNHeap) End(err error) {
	for _, w := range *h {
		w.Index = -1
		w.Done <- err
	}
	clear(*h)
	*h = (*h)[:0]
}
