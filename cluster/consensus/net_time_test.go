//go:build heavy

package consensus_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/private"
)

func TestVotersOutvoteAClockThatJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shift atomic.Int64
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			if o.ID == "v1" {
				private.Of(o).Wall = func() time.Time {
					return time.Now().Add(time.Duration(shift.Load()))
				}
			}
		})
		g.all()
		clock := private.In[*clustertime.Clock](g.members["v1"])
		g.until(5*time.Second, "the time is known", clock.IsShared)
		shift.Store(int64(time.Hour))
		must(t, clock.Confirm(within(t, time.Second)))
		if got := time.Until(clock.Latest()); got.Abs() > time.Second {
			t.Errorf("the time is ahead by %v", got)
		}
	})
}
