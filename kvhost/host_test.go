//go:build heavy

package kvhost

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func probe(h *Host, path string) int {
	w := httptest.NewRecorder()
	h.Health().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code
}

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

func TestRequestWaitsForTheFounding(t *testing.T) {
	withHosts(t, func(c *hosts) {
		began := time.Now()
		for _, id := range []string{"a", "b", "c"} {
			o := c.options(id)
			if id == "b" {
				slices.Reverse(o.Peers)
			}
			c.open(o)
		}
		must(c.T, c.up["a"].Node().Set(c.Context(), []byte("n"), []byte("1")))
		c.Logf("the first write took %v", time.Since(began))
		if g, _ := c.up["a"].Node().View().Owner(0); g.Name != "orders" {
			c.Errorf("the group is %v", g)
		}
		c.count("c", 2)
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

func TestCloseHandsOver(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		primary, second, _ := c.roles()
		h := c.up[primary]
		must(c.T, h.Close())
		if g, _ := h.Node().View().Owner(0); string(g.Primary.Node) == primary {
			c.Errorf("closed as the primary of %v", g)
		}
		fails(c.T, h.Ready(c.Context()), kv.ErrClosed)
		c.count(second, 2)
		c.start(primary)
		c.count(primary, 3)
	})
}

func TestCloseDoesNotWaitWithoutVoters(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		primary, second, third := c.roles()
		must(c.T, c.up[second].Coordinator().Close())
		must(c.T, c.up[third].Coordinator().Close())
		began := time.Now()
		must(c.T, c.up[primary].Close())
		if took := time.Since(began); took >= handOverTimeout/2 {
			c.Errorf("Close took %v", took)
		}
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

func TestEachDiskIsLostInTurn(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		for i, id := range []string{"a", "b", "c"} {
			c.count(id, int64(i+1))
			c.loseDisk(id)
			c.start(id)
			if !c.up[id].Coordinator().Status().Votes || c.status(id).Keys != 1 {
				c.Fatalf("%s is ready without its vote or its data", id)
			}
		}
		c.count("a", 4)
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

func TestOtherHostsForward(t *testing.T) {
	withHosts(t, func(c *hosts) {
		o := c.options("web")
		o.Dir, o.Advertise = "", "web:1"
		web := c.open(o)
		c.start("a", "b", "c")
		must(c.T, web.Ready(c.within(time.Minute)))
		c.count("web", 1)
		if s := c.status("web"); s.Keys != 0 || !s.Group.IsZero() {
			c.Errorf("it has %d keys of group %v", s.Keys, s.Group)
		}
		must(c.T, web.Close())
		time.Sleep(time.Second)
		if v := c.up["a"].Node().View(); len(v.Nodes) != 3 {
			c.Errorf("it is still listed:\n%v", v)
		}

		o.Cluster = "billing"
		ctx := c.within(time.Minute)
		fails(c.T, c.open(o).Ready(ctx), kv.ErrInvalid, "billing")
		must(c.T, ctx.Err())
	})
}

func TestPeerJoinsAgainAfterReset(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		_, id, _ := c.roles()
		time.Sleep(time.Second)
		must(c.T, c.up[id].Node().Reset(c.Context()))
		must(c.T, c.up[id].Ready(c.within(time.Minute)))
		if keys := c.status(id).Keys; keys != 1 {
			c.Errorf("ready with %d keys", keys)
		}
	})
}
