package kvhost

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
)

func TestPeerWithDataFoundsNoSecondCluster(t *testing.T) {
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
