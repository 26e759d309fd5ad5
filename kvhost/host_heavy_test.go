//go:build heavy

package kvhost

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestOpenWaitsForNobody(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		began := time.Now()
		a := c.open(c.options("a"))
		if took := time.Since(began); took > 100*time.Millisecond {
			c.Errorf("Open took %v", took)
		}
		err := a.Ready(c.within(time.Minute))
		fails(c.T, err, kv.ErrNoQuorum, "b:1", "c:1")
		fails(c.T, err, context.DeadlineExceeded)
		if probe(a, "/livez") != http.StatusOK || probe(a, "/readyz") == http.StatusOK {
			c.Error("a host that waits is alive, and not ready")
		}
		c.start("b", "c")
		must(c.T, a.Node().Set(c.Context(), []byte("n"), []byte("1")))
		c.count("b", 2)
		must(c.T, a.Ready(c.within(time.Minute)))
		if code := probe(a, "/readyz"); code != http.StatusOK {
			c.Errorf("readyz answers %d", code)
		}
	})
}

func TestWriteWaitsForASecondCopy(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		primary, second, third := c.roles()
		must(c.T, c.up[second].Close())
		must(c.T, c.up[third].Node().Close()) // its voter goes on
		h := c.up[primary]
		c.until("the primary is alone in sync", func() bool {
			g, _ := h.Node().View().Owner(0)
			return len(g.InSync()) == 1
		})
		fails(c.T, h.Ready(c.within(time.Second)), kv.ErrNotEnoughReplicas, second+":1")
		if probe(h, "/readyz") == http.StatusOK {
			c.Error("ready without a second copy")
		}
		fails(c.T, h.Node().Set(c.Context(), []byte("n"), []byte("7")), kv.ErrNotEnoughReplicas)
		done := make(chan error)
		go func() { done <- h.Node().Set(c.Context(), []byte("k"), nil) }()
		time.Sleep(time.Second)
		c.start(second)
		must(c.T, <-done)
		c.count(second, 1)
	})
}

// A service's load ends when the service stops. The last host then still waits for the voters with
// a time-out that the load has stretched, and must not take that wait for a hung disk.
func TestCloseOfTheLastHostAsItsLoadEnds(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, nil, func(c *loaded) {
		c.stop("ab")
		time.Sleep(15 * time.Second) // the engine has flushed all, so the disk shows no more steps
		c.set(delayOf{"c": 2 * time.Second})
		calm := time.AfterFunc(3*time.Second, func() { c.set(nil) })
		defer calm.Stop()
		must(c.T, c.up["c"].Node().Close())
	})
}

func TestLostMajorityNamesTheCommand(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		primary, second, left := c.roles()
		c.loseDisk(primary, second)
		c.open(c.options(primary))
		c.open(c.options(second))
		time.Sleep(10 * time.Second)
		for _, h := range c.up {
			fails(c.T, h.Ready(c.within(time.Minute)), consensus.ErrMajorityLost,
				"kvctl recover -dir ", `"`+left+`"`)
		}
		dir := c.options(left).Dir
		fails(c.T, Recover(c.Context(), dir), kv.ErrLocked)
		fails(c.T, Recover(c.Context(), c.dir), consensus.ErrNoState)
		must(c.T, c.up[left].Close())
		must(c.T, Recover(c.Context(), dir))
		c.start(left)
		time.Sleep(10 * time.Second)
		for _, h := range c.up {
			must(c.T, h.Ready(c.within(time.Minute)))
		}
		c.kill(left)
		c.count(primary, 2)
	})
}
