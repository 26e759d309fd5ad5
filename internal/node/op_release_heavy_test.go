//go:build heavy

package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Nothing is written to slots that are released: neither by a writer nor by the clock. So the view
// can say where they were left.
func TestReleasedSlotsStayAsTheyAre(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		l, n := alone(t)
		set(t, n, "{a}stays", int64(time.Minute/time.Millisecond))
		for i := range 1000 { // more than one look at what has expired
			set(t, n, fmt.Sprintf("{a}%d", i), int64(time.Minute/time.Millisecond))
		}
		set(t, n, "{b}goes", int64(2*time.Minute/time.Millisecond))
		a, b := cluster.KeySlot([]byte("{a}")), cluster.KeySlot([]byte("{b}"))
		end := n.ring.Last()
		if err := n.Operator.ReleaseSlots(t.Context(), cluster.Slots(a, a)); err != nil {
			t.Fatal(err)
		}
		if f := l.View().Former; len(f) != 1 || f[0].End != end {
			t.Errorf("the view says %+v, the log ended at %d", f, end)
		}
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if got := n.engine.Count(a); got != 1001 {
			t.Errorf("%d entries are left in the released slot", got)
		}
		if got := n.engine.Count(b); got != 0 {
			t.Errorf("%d entries are left in the other", got)
		}
	})
}
