//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// heldTTL is longer than it takes to hold slots back.
const heldTTL = 300 * time.Millisecond

// lostRelease lets a primary ask for the release of its spare slots, and nobody hears it. With
// nothing else going on the slots are free some time later, or served as before: who holds back
// what it serves, until it knows, must come to know.
func (w *trial) lostRelease() {
	p := w.leader()
	n := w.hosts[p].node.Load()
	key := fmt.Appendf(nil, "{%s}-held", spareTag)
	slots := cluster.Slots(cluster.KeySlot(key), cluster.KeySlot(key))
	if _, owned := w.newest().Owner(cluster.KeySlot(key)); !owned {
		return
	}
	mortal := fmt.Appendf(nil, "{%s}-mortal", spareTag)
	must(w.t, n.Set(within(w.t, time.Minute), mortal, []byte("stays"), kv.TTL(heldTTL)))
	w.hosts[p].unheard.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	err := n.ReleaseSlots(ctx, slots)
	cancel()
	w.trace.add("%s releases %v, and nobody hears it: %v", n.Status().ID, slots, err)
	for since := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if _, owned := w.newest().Owner(cluster.KeySlot(key)); !owned {
			w.staysReleased(n, mortal)
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		_, err := n.Get(ctx, key, kv.LocalOnly())
		cancel()
		if err == nil || errors.Is(err, kv.ErrNotFound) {
			return
		}
		if time.Since(since) > 20*time.Second {
			w.fail("%s neither serves slot %v nor gives it up, %v after the command to release it was lost: %v", n.Status().ID, slots, time.Since(since), err)
			return
		}
	}
}

// staysReleased looks whether an entry outlives its time in a slot that was released before: what
// is written there ends where the view says.
func (w *trial) staysReleased(n *kv.Node, key []byte) {
	time.Sleep(2*heldTTL + time.Second) // the primary has looked for what has expired
	if it, err := n.Lookup(within(w.t, time.Minute), key, kv.EarlierData(), kv.LocalOnly()); err != nil {
		w.fail("%s has written to a slot that it had released: %q was there, and is %v (%v)", n.Status().ID, key, it, err)
	}
}
