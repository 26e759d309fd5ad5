//go:build heavy

package sim

import (
	"context"
	"math/rand/v2"
	"time"

	kv "github.com/hessonite/kv"
)

// In some plans links are narrow and values large: one takes longer on its way than any time-out of
// a link. Bytes that arrive are a sign of life, so nobody loses a link for that, or a place in the
// in-sync set.

const (
	largest   = 3 << 20
	largeKeys = 2
)

// narrow limits all links, also when other faults have ended.
func (w *trial) narrow() {
	for i := range simNodes {
		for j := range i {
			w.net.Rate(nodeID(i), nodeID(j), w.plan.rate)
		}
	}
}

// seedLarge writes large values while nothing else goes on: on the primary, and through a replica.
func (w *trial) seedLarge() {
	p := w.c.Node(0)
	for i := range 2 {
		must(w.t, w.c.Node(i).Set(within(w.t, time.Minute), mainKey("large", i), make([]byte, largest)))
		if g, _ := mainGroup(w.newest()); len(g.InSync()) != simNodes {
			w.t.Fatalf("a value of %d bytes on links of %d bytes a second has cost members their place: %s", largest, w.plan.rate, describe(g))
		}
	}
	for _, r := range p.Status().Replicas {
		if !r.Linked {
			w.t.Fatalf("a value of %d bytes on links of %d bytes a second has cost %s its link", largest, w.plan.rate, r.ID)
		}
	}
}

// largestPaced bounds the values of plans that limit the rate of a sync. Such a value is due later
// than a link may be silent, and writers stay below the limit.
const largestPaced = 160 << 10

// writePaced writes a value that a sync has to wait for, because of its rate limit.
func (w *trial) writePaced(ctx context.Context, r *rand.Rand, n *kv.Node) {
	_ = n.Set(ctx, mainKey("paced", 0), make([]byte, largestPaced/2+r.IntN(largestPaced/2)))
}

// writeLarge writes what takes its time on each link.
func (w *trial) writeLarge(_ context.Context, r *rand.Rand, n *kv.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := n.Set(ctx, mainKey("large", r.IntN(largeKeys)), make([]byte, largest/4+r.IntN(3*largest/4)))
	w.trace.add("a large value through %s: %v", n.Status().ID, err)
}
