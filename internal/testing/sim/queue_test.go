//go:build heavy

package sim

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	kv "github.com/hessonite/kv"
)

// queue keeps requests at the socket of a node that is stopped, if there is one: they are the first
// that its process does when it goes on, before it has heard of anything. They are of the kind that
// waits for nobody.
func (w *trial) queue(_ context.Context, r *rand.Rand, _ *kv.Node) {
	i := w.leader()
	if i < 0 || !w.hosts[i].gate.isShut() {
		return
	}
	h := w.hosts[i]
	n := h.node.Load()
	h.gate.pass(atSocket)
	if n == nil || w.ending.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for range 3 {
		if r.IntN(2) == 0 {
			w.readAtOnce(ctx, n)
		} else {
			w.writeHere(ctx, r, n)
		}
	}
}

// readAtOnce reads as the primary has it what was acknowledged last, by whomever: never an older
// version.
func (w *trial) readAtOnce(ctx context.Context, n *kv.Node) {
	key, want := w.history.versions.newest()
	if key == nil {
		return
	}
	if it, ok := w.lookup(ctx, n, key); ok && later(want, it.Version) && !w.plan.lossy {
		w.fail("%s answers a default read of %q with %v, although %v was acknowledged before that", n.Status().ID, key, it.Version, want)
	}
}

// writeHere writes what only the primary has to hold. One whose lease is over takes nothing: it
// would be lost for certain.
func (w *trial) writeHere(ctx context.Context, r *rand.Rand, n *kv.Node) {
	last, v := w.history.versions.begin(), kv.Version{}
	err := n.Set(ctx, mainKey("here", r.IntN(3)), []byte(strconv.Itoa(r.IntN(1000))), kv.AckLocal(), kv.WriteVersion(&v))
	if err == nil && v.Epoch() < last.Epoch() && !w.plan.lossy {
		w.fail("%s acknowledges an AckLocal write at %v, although %v was acknowledged before it began", n.Status().ID, v, last)
	}
}
