//go:build heavy

package txnsim

import (
	"fmt"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/kvtest"
)

// restLimit is how long a sound cluster may take to clear up. A run whose caller is dead stays for
// conflict.Silence.
const restLimit = 30 * time.Second

func (w *world) awaitRest() {
	if w.fleet == nil {
		awaitRest(w.t, w.c)
		return
	}
	awaitNothingLeft(w.t, func() error { return leftOver(w.fleet.View(), w.fleet.Nodes()) })
}

func awaitRest(t *testing.T, c *kvtest.Cluster) {
	t.Helper()
	var nodes []*kv.Node
	for i := range c.Len() {
		nodes = append(nodes, c.Node(i))
	}
	awaitNothingLeft(t, func() error { return leftOver(c.Coordinator.View(), nodes) })
}

// awaitNothingLeft waits until all groups serve, and nothing of any transaction is left.
func awaitNothingLeft(t *testing.T, leftOver func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		err := leftOver()
		if err == nil {
			return
		}
		if time.Since(began) > restLimit {
			t.Fatalf("%v after the last call: %v", restLimit, err)
		}
	}
}

func leftOver(v cluster.View, all []*kv.Node) error {
	nodes := map[cluster.NodeID]*kv.Node{}
	for _, n := range all {
		inner := hook.NodeOf(n)
		nodes[inner.ID()] = n
		if s := inner.Transactions.Stats(); s.Runs+s.Entries+s.Intents+s.Decisions+
			inner.Transactions.Copies.Runs() > 0 {
			return fmt.Errorf("%s has %+v", inner.ID(), s)
		}
	}
	for _, g := range v.Groups {
		if p := nodes[g.Primary.Node]; p == nil || !p.Status().CanWrite {
			return fmt.Errorf("nobody serves %v", g)
		}
		for _, m := range g.Members {
			if !m.InSync || nodes[m.Node] == nil {
				return fmt.Errorf("%s is not in sync in %v", m.Node, g)
			}
			if key := storedIn(nodes[m.Node], g.Slots); key != nil {
				return fmt.Errorf("the store of %s has the intent or decision %q", m.Node, key)
			}
		}
	}
	return nil
}

// storedIn returns the key of an intent or a decision that a node stores in some slots, or nil.
func storedIn(n *kv.Node, slots cluster.SlotSet) []byte {
	engine := hook.NodeOf(n).Transactions.Config.Engine
	for _, k := range engine.TxnKeys() {
		engine.Lock(k.Slot.Shard())
		e, ok := engine.Current(k.Slot, k.Key)
		engine.Unlock(k.Slot.Shard())
		if ok && !e.Tombstone && slots.Has(k.Slot) {
			return k.Key
		}
	}
	return nil
}
