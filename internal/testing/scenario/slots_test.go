//go:build heavy

package scenario

import (
	"errors"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// A primary gets slots back after others have owned them. They are empty on its replicas too,
// because the primary removes the old data through the log.
func TestReassignedSlotsAreEmptyOnReplicas(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		ctx := within(t, time.Minute)
		p, other := primary(t, c, 0), c.Node(2)
		r := follow(t, c, 1, 0)
		fill(t, p, "old", 200, 20)
		low, all := cluster.Slots(0, 8191), cluster.AllSlots()
		must(t, p.ReleaseSlots(ctx, low))
		settle(t, c)
		_, err := other.AssignSlots(ctx, low)
		must(t, err)
		must(t, other.ReleaseSlots(ctx, low))
		a, err := p.AssignSlots(ctx, low)
		must(t, err)
		if !a.Slots.IsEmpty() {
			t.Fatalf("adopted %+v, want nothing", a)
		}
		inStep(t, p, r)
		same(t, p, r)
		for i := range 200 {
			_, err := p.Get(ctx, key("old", i))
			if gone := errors.Is(err, kv.ErrNotFound); gone != low.Has(cluster.KeySlot(key("old", i))) {
				t.Fatalf("%s: %v", key("old", i), err)
			}
		}
		// Slots that are released and taken back, without another owner in between, keep their data
		// on all nodes.
		must(t, p.ReleaseSlots(ctx, all))
		a, err = p.AssignSlots(ctx, all)
		must(t, err)
		if a.Slots.Len() != cluster.NumSlots {
			t.Fatalf("adopted %+v, want all slots", a)
		}
		same(t, p, r)
	})
}
