//go:build heavy

package kvhost

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Before a split, a host may have two members of one group. They share a disk.
func TestMinInSyncCountsHosts(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		primary, second, third := c.roles()
		h, ctx := c.up[primary], c.within(time.Minute)
		must(c.T, h.Pause(ctx))
		sibling, err := h.openNode(ctx, 2)
		must(c.T, err)
		must(c.T, sibling.Join(ctx, "orders"))
		must(c.T, c.up[second].Node().Detach(ctx))
		must(c.T, c.up[third].Node().Detach(ctx))
		time.Sleep(time.Second)
		fails(c.T, h.Node().Set(ctx, []byte("k"), nil), kv.ErrNotEnoughReplicas)
	})
}
