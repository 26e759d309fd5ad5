//go:build heavy

package scenario

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// A slot moves to another group and is written there. A replica of the first group has not heard of
// the move, and gets a Stale read that allows very little age. The replica forwards the read,
// because its primary serves by a later view than the replica knows.
func TestReplicaWithAnOldViewPassesReadsOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		p, r := primary(t, c, 0), follow(t, c, 1, 0)
		inSync(t, c, 1)
		ctx, k := within(t, time.Hour), []byte("k")
		must(t, p.Set(ctx, k, []byte("old")))
		time.Sleep(time.Second)
		if v, err := r.Get(ctx, k, kv.Stale(10*time.Millisecond)); err != nil || string(v) != "old" {
			t.Fatalf("before the move: %q, %v; want the old value", v, err)
		}
		c.CutCoordinator(1, true)
		slot := cluster.Slots(cluster.KeySlot(k), cluster.KeySlot(k))
		must(t, p.ReleaseSlots(ctx, slot))
		_, err := c.Node(2).AssignSlots(ctx, slot)
		must(t, err)
		must(t, c.Node(2).Set(ctx, k, []byte("new")))
		time.Sleep(time.Second)
		if v, err := r.Get(ctx, k, kv.Stale(10*time.Millisecond)); err != nil || string(v) != "new" {
			t.Errorf("Get: %q, %v; want the new value", v, err)
		}
		for it, err := range r.Scan(ctx, k, kv.Stale(10*time.Millisecond)) {
			if err != nil || string(it.Value) != "new" {
				t.Errorf("Scan: %q, %v; want the new value", it.Value, err)
			}
		}
	})
}
