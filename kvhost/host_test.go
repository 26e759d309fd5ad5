package kvhost

import (
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

func probe(h *Host, path string) int {
	w := httptest.NewRecorder()
	h.Health().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code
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
