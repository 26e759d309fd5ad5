//go:build heavy

package kvhost

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestPeerWithDataFoundsNoSecondCluster(t *testing.T) {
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
		must(c.T, c.open(c.options(primary)).Close()) // a restart must not make it forget
		c.open(c.options(second))
		fails(c.T, c.open(c.options(primary)).Ready(c.within(15*time.Second)), kv.ErrNoQuorum)

		fails(c.T, c.open(c.options(left)).Ready(c.within(time.Minute)), consensus.ErrMajorityLost)
		must(c.T, c.up[left].Close())
		must(c.T, Recover(c.Context(), c.options(left).Dir))
		c.start(left)
		c.count(left, 2)
	})
}

// Two peers lose their disks, and return while the survivor is down.
func TestEmptiedPeersFoundNoSecondCluster(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		time.Sleep(time.Second) // until each log says that all are in sync
		c.kill("a", "b", "c")
		c.loseDisk("a", "b")
		c.open(c.options("b"))
		fails(c.T, c.open(c.options("a")).Ready(c.within(10*time.Second)), kv.ErrNoQuorum, "c:1")

		fails(c.T, c.open(c.options("c")).Ready(c.within(time.Minute)), consensus.ErrMajorityLost)
		must(c.T, c.up["c"].Close())
		must(c.T, Recover(c.Context(), c.options("c").Dir))
		c.start("c")
		c.count("c", 2)
	})
}

func TestOnlyFoundingWaitsForAllPeers(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.open(c.options("b"))
		fails(c.T, c.open(c.options("a")).Ready(c.within(5*time.Second)), kv.ErrNoQuorum, "c:1")
		c.start("c")
		for _, h := range c.up {
			must(c.T, h.Ready(c.within(time.Minute)))
		}
		c.count("a", 1)
		c.kill("a", "b", "c")
		c.start("a", "b")
		c.count("a", 2)
	})
}
