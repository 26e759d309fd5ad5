package consensus_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/clustertime"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/synctest"
)

// Older voters cast no vote. Two new ones still outvote a jump, and one alone believes its clock.
func TestTimeBesideOlderVoters(t *testing.T) {
	for want, older := range map[time.Duration][]string{0: {"v3"}, time.Hour: {"v2", "v3"}} {
		synctest.Test(t, func(t *testing.T) {
			var shift atomic.Int64
			g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
				if slices.Contains(older, o.ID) {
					consensus.FirstRelease(o)
				} else if o.ID == "v1" {
					private.Of(o).Wall = func() time.Time {
						return time.Now().Add(time.Duration(shift.Load()))
					}
				}
			})
			clock := private.In[*clustertime.Clock](g.open("v1"))
			g.open("v2")
			g.open("v3")
			g.until(5*time.Second, "the time is known", func() bool {
				return clock.HasHeard() && clock.IsShared() == (want == 0)
			})
			shift.Store(int64(time.Hour))
			must(t, clock.Confirm(within(t, time.Second)))
			if got := time.Until(clock.Latest()); (got - want).Abs() > time.Second {
				t.Errorf("beside %q: got a time that is ahead by %v, want %v", older, got, want)
			}
		})
	}
}
