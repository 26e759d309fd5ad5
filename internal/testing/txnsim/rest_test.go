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

func (w *world) awaitRest() { awaitRest(w.t, w.c) }

// awaitRest waits until all groups serve, and nothing of any transaction is left.
func awaitRest(t *testing.T, c *kvtest.Cluster) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		err := leftOver(c)
		if err == nil {
			return
		}
		if time.Since(began) > restLimit {
			t.Fatalf("%v after the last call: %v", restLimit, err)
		}
	}
}

func leftOver(c *kvtest.Cluster) error {
	for i := range c.Len() {
		s := hook.NodeOf(c.Node(i)).Transactions.Stats()
		if s.Runs+s.Entries+s.Intents+s.Decisions > 0 {
			return fmt.Errorf("%s has %+v", kvtest.ID(i), s)
		}
	}
	for _, g := range c.Coordinator.View().Groups {
		if g.Primary.IsZero() || !c.Node(indexOf(g.Primary.Node)).Status().CanWrite {
			return fmt.Errorf("nobody serves %v", g)
		}
		for _, m := range g.Members {
			if !m.InSync {
				return fmt.Errorf("%s is not in sync in %v", m.Node, g)
			}
			if key := storedIn(c.Node(indexOf(m.Node)), g.Slots); key != nil {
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
