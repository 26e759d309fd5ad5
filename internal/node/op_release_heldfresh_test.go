//go:build heavy

package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/transport"
)

// While it is open whether slots are released, another may write to them already, and neither the
// primary nor its replicas know it.
func TestReplicaOfSlotsThatAreHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		g := openPair(t, network.Node("n1"), network.Node("n2"))
		g.follow()
		n := g.replica
		may := func() bool {
			time.Sleep(5 * time.Second) // what was known before is too old
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return n.link.WaitFresh(ctx, time.Second) == nil
		}
		if !may() {
			t.Fatal("the replica is not fresh")
		}
		h := &state.Hold{Slots: cluster.Slots(5, 5), Term: g.primary.state.Load().Term}
		g.primary.state.Held.Add(h)
		g.primary.drv.kick()
		if may() {
			t.Error("the replica takes itself for fresh, and another may write to its slots")
		}
		g.primary.state.Held.Leave(h)
		g.primary.drv.kick()
		if !may() {
			t.Error("the replica is not fresh again")
		}
	})
}
