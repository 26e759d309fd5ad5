//go:build heavy

package kvhost

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestReplacedDiskNeedsAnOperator(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		_, id, _ := c.roles()
		must(c.T, c.up[id].Close())
		o := c.options(id)
		o.Dir += "-new"
		must(c.T, c.open(o).Ready(c.within(time.Minute)))
		must(c.T, c.up[id].Close())

		ctx := c.within(30 * time.Second)
		fails(c.T, c.open(c.options(id)).Ready(ctx), consensus.ErrRemoved, "another disk")
		must(c.T, ctx.Err())
	})
}

// The host with the votes need not be the one with the last writes.
func TestRecoverKeepsTheDataOfOtherPeers(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		time.Sleep(time.Second) // until each log says that all are in sync
		primary, second, left := c.roles()
		c.kill(left)
		c.count(primary, 1)
		c.kill(primary, second)
		must(c.T, os.RemoveAll(filepath.Join(c.options(primary).Dir, voterDir)))
		must(c.T, os.RemoveAll(c.options(second).Dir))
		must(c.T, Recover(c.Context(), c.options(left).Dir))
		c.start(left, primary, second)
		c.count(left, 2)
	})
}
