//go:build heavy

package kvhost

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// duringASplit calls f when a split has made its first copy, which is to lead the new group.
func duringASplit(t *testing.T, f func(c *loaded, heir cluster.Member)) {
	adjust := func(o *Options) { o.SplitFloor, o.Node.SyncBytesPerSecond = 1, 64<<10 }
	withLoadedHosts(t, adjust, func(c *loaded) {
		c.fill("a")
		must(c.T, c.up["a"].SetSpread(c.Context(), true))
		var heir cluster.Member
		c.until("the first copy is made", func() bool {
			if g := c.group("a"); !g.Move.Slots.IsEmpty() {
				heir, _ = g.Member(g.Move.To[0])
			}
			return heir.InSync
		})
		f(c, heir)
	})
}

func TestSplitBesideASickHost(t *testing.T) {
	testkit.Slow(t)
	t.Run("the sickness passes", splitGoesOn)
	if testkit.BySize(false, false, true) {
		t.Run("the sickness lasts", splitIsWithdrawn)
	}
}

// The copies of a large group take minutes, and that work can starve a host for a moment.
func splitGoesOn(t *testing.T) {
	duringASplit(t, func(c *loaded, heir cluster.Member) {
		c.lasts(5*time.Second, delayOf{heir.Node.Host(): starvedDelay})
		c.set(nil)
		for began := time.Now(); len(c.up["a"].Node().View().Groups) == 1; time.Sleep(time.Second) {
			if _, ok := c.group("a").Member(heir.Node); !ok || time.Since(began) > 3*time.Minute {
				c.Fatalf("the split has not gone on: %v", c.up["a"].Node().View())
			}
		}
	})
}

func splitIsWithdrawn(t *testing.T) {
	duringASplit(t, func(c *loaded, heir cluster.Member) {
		c.lasts(6*time.Minute, delayOf{heir.Node.Host(): starvedDelay})
		v := c.up["a"].Node().View()
		if g := c.group("a"); len(v.Groups) != 1 || !g.Move.IsZero() {
			c.Fatalf("the split was not withdrawn: %v", v)
		}
	})
}
