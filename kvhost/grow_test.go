//go:build heavy

package kvhost

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// until waits for a condition.
func (c *hosts) until(what string, so func() bool) {
	c.Helper()
	for began := time.Now(); !so(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 2*time.Minute {
			for id, h := range c.up {
				c.Log(id, h.unready(), kvbalance.LastRound(h), h.Node().View())
			}
			c.Fatal("waited in vain until", what)
		}
	}
}

// settle waits until a host has had nothing to plan for longer than reports take.
func (c *hosts) settle(id string) {
	c.Helper()
	busy := time.Now()
	c.until("the plan is empty", func() bool {
		if h := c.up[id]; len(kvbalance.LastRound(h).Steps) > 0 || h.Status().Placement.Copies == 0 {
			busy = time.Now()
		}
		return time.Since(busy) > 2*time.Second
	})
}

// voters returns the hosts that have a seat, as one host sees it.
func (c *hosts) voters(id string) string {
	list, _ := c.up[id].Coordinator().Voters(c.within(5 * time.Second))
	var ids []string
	for _, p := range list {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, "")
}

// heldBy checks that each group has its copies on just these hosts.
func (c *hosts) heldBy(ids string) {
	c.Helper()
	for _, g := range c.up[ids[:1]].Node().View().Groups {
		got := ""
		for _, m := range g.InSync() {
			got += m.Node.Host()
		}
		if got != ids || len(g.Members) != len(ids) {
			c.Fatalf("want copies on %s: %v", ids, g)
		}
	}
}

// load counts in many keys until it is stopped. No request may fail, and no count may be lost.
func (c *hosts) load(n *kv.Node) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		const keys = 32
		for i := 0; sleep(ctx, 100*time.Millisecond); i++ {
			got, err := n.Add(ctx, fmt.Append(nil, "count", i%keys), 1)
			if want := int64(i/keys + 1); ctx.Err() == nil && (err != nil || got != want) {
				c.Errorf("request %d: %d, %v; want %d", i, got, err, want)
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

const entries = 400

func entry(i int) (key, value []byte) {
	return fmt.Append(nil, "key", i), fmt.Appendf(nil, "%01000d", i)
}

func (c *hosts) fill(id string) {
	c.Helper()
	for i := range entries {
		key, value := entry(i)
		must(c.T, c.up[id].Node().Set(c.Context(), key, value))
	}
}

func (c *hosts) checkEntries(id string) {
	c.Helper()
	for i := range entries {
		key, value := entry(i)
		if got, err := c.up[id].Node().Get(c.Context(), key); !bytes.Equal(got, value) {
			c.Fatalf("%s: %d bytes, %v", key, len(got), err)
		}
	}
}

func TestHostsGrowAndShrink(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) {
			o.Advertise, o.Spread, o.SplitFloor = o.ID+":1", true, 16<<10
			o.Node.SyncBytesPerSecond, o.Node.LagTimeout = 256<<10, time.Second
		}
		c.start("a", "b", "c")
		a := c.up["a"]
		must(c.T, a.Pause(c.Context()))
		c.fill("a")
		defer c.load(a.Node())()
		c.start("d")
		must(c.T, a.Resume(c.Context()))
		c.until("a move is partly done", func() bool {
			m := a.Status().Moves
			return len(m) > 0 && m[0].Reason != "" && m[0].Percent > 0 && m[0].Percent < 100
		})
		c.kill("b")
		c.start("b")
		c.settle("a")
		var total int64
		all := a.Status().Hosts
		for _, h := range all {
			total += h.Leads
		}
		for _, h := range all {
			if share := 4 * float64(h.Leads) / float64(total); !(share > 0.7 && share < 1.3) {
				c.Errorf("%s leads %.2f of its share", h.ID, share)
			}
		}

		must(c.T, a.Drain(c.within(2*time.Minute), "c"))
		c.checkEntries("c")
		must(c.T, c.up["c"].Close())
		c.settle("a")
		c.heldBy("abd")
		if got := c.voters("a"); got != "abd" {
			c.Errorf("%s vote", got)
		}
		must(c.T, c.up["d"].Close())
		for _, g := range c.up["d"].Node().View().Groups {
			if g.Primary.Node.Host() == "d" {
				c.Errorf("closed as the primary of %v", g)
			}
		}
		c.checkEntries("b")
	})
}

func TestScenario66HostsComeAndGo(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Advertise, o.GoneAfter = o.ID+":1", 8*time.Second }
		c.start("a", "b", "c")
		a := c.up["a"]
		c.settle("a")
		defer c.load(a.Node())()
		fails(c.T, a.Drain(c.Context(), "z"), kv.ErrInvalid, `"z"`)
		fails(c.T, a.Drain(c.within(3*time.Second), "c"), ErrNowhere, `node "c"`, "its vote")
		must(c.T, a.Undrain(c.Context(), "c"))

		c.start("d")
		c.kill("c")
		time.Sleep(6 * time.Second)
		if got := c.voters("a"); got != "abc" || c.status("d").Keys != 0 {
			c.Fatalf("a reboot has moved a vote or a copy; %s vote", got)
		}
		c.until("d votes", func() bool { return c.voters("a") == "abd" })
		c.settle("a")
		c.heldBy("abd")

		c.start("c")
		c.until("c votes again", func() bool { return c.voters("a") == "abc" })
		must(c.T, c.up["d"].Drain(c.within(time.Minute), "d"))
		c.settle("a")
		c.heldBy("abc")
		must(c.T, c.up["d"].Ready(c.within(10*time.Second)))
	})
}

func TestClusterKeepsItsPlacement(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Copies, o.Zone = 2, "zone-"+o.ID }
		c.start("a", "b", "c")
		a := c.up["a"]
		c.settle("a")
		c.stop("c")
		var log bytes.Buffer
		o := c.options("c")
		o.Copies, o.Logger = 3, hclog.New(&hclog.LoggerOptions{Output: &log})
		must(c.T, c.open(o).Ready(c.within(time.Minute)))
		c.settle("a")
		for _, g := range a.Node().View().Groups {
			if len(g.Members) != 2 {
				c.Errorf("want two copies: %v", g)
			}
		}

		fails(c.T, a.SetCopies(c.Context(), 1), kv.ErrInvalid, "MinInSync")
		must(c.T, a.SetCopies(c.Context(), 3))
		c.settle("a")
		c.heldBy("abc")
		must(c.T, c.up["c"].Close())
		if n := strings.Count(log.String(), "differ from the cluster's"); n != 1 {
			c.Errorf("%d warnings in:\n%s", n, &log)
		}
		fails(c.T, c.up["c"].Pause(c.Context()), kv.ErrClosed)
		must(c.T, a.SetSpread(c.Context(), true))
		if s := a.Status(); !s.Placement.Spread || s.Hosts[2].Zone != "zone-c" {
			c.Errorf("%+v, %+v", s.Placement, s.Hosts)
		}
	})
}

func TestRecoverBringsAllNodesBack(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Spread = true }
		for _, id := range []string{"a", "b", "c"} {
			c.open(c.options(id))
		}
		c.fill("a") // requests wait for all groups
		c.settle("a")
		c.loseDisk("b", "c")
		must(c.T, c.up["a"].Close())
		must(c.T, Recover(c.Context(), c.options("a").Dir))
		c.start("a", "b")
		if n := len(c.up["b"].Nodes()); n != 3 {
			c.Errorf("ready with %d nodes", n)
		}
		c.checkEntries("b")
	})
}

func TestIdleNodeIsRemoved(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers = o.Peers[:1] }
		c.start("a")
		_, err := c.up["a"].openNode(c.Context(), 2)
		must(c.T, err)
		must(c.T, c.up["a"].Close())
		h := c.open(c.options("a"))
		if n := len(h.Nodes()); n != 2 {
			c.Fatalf("%d nodes after a restart", n)
		}
		c.settle("a")
		c.until("it is gone", func() bool { return len(h.Nodes())+len(h.Node().View().Nodes) == 2 })
		if files, err := os.ReadDir(h.cfg.Dir); len(files) != 3 {
			c.Error(files, err)
		}
	})
}

func FuzzDecodeReport(f *testing.F) {
	f.Add([]byte(`{"Room":1,"Sizes":[1,2],"Copying":{"a#2":50}}`))
	f.Add([]byte(`{"Sizes":[-1]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, _ := decodeReport(b)
		if slices.Min(r.Sizes[:]) < 0 || slices.Max(r.Sizes[:]) > maxShardBytes {
			t.Fatal(r)
		}
	})
}

// What fits on one host fits on another with the same options.
func TestFullGroupGetsANewCopy(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Advertise, o.Node.MaxMemory = o.ID+":1", 1<<20 }
		c.start("a", "b", "c", "d")
		a := c.up["a"]
		var err error
		for i := 0; err == nil; i++ {
			err = a.Node().Set(c.Context(), fmt.Append(nil, i), make([]byte, 20_000))
		}
		fails(c.T, err, kv.ErrFull)
		c.settle("a")
		must(c.T, a.Drain(c.within(time.Minute), "c"))
		c.heldBy("abd")
	})
}

// A member that was away needs a sync that does not fit beside its old data, and there is no spare.
func TestFullMemberReturns(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Node.MaxMemory, o.Node.LogBytes = 1<<20, 1<<20 }
		c.start("a", "b", "c")
		primary, _, away := c.roles()
		n, value := c.up[primary].Node(), make([]byte, 20_000)
		fill := func(prefix string) (count int) {
			for ; n.Set(c.Context(), fmt.Append(nil, prefix, count), value) == nil; count++ {
			}
			return count
		}
		count := fill("0:")
		c.settle(primary)
		c.kill(away)
		for round := range 2 {
			for i := range count {
				must(c.T, n.Delete(c.Context(), fmt.Append(nil, round, ":", i)))
			}
			count = fill(fmt.Sprint(round+1, ":"))
		}
		c.open(c.options(away))
		c.settle(primary)
		c.heldBy("abc")
		must(c.T, c.up[away].Ready(c.within(time.Minute)))
		if got, err := c.up[away].Node().Count(c.Context(), nil); got != count || err != nil {
			c.Errorf("%d keys, %v; want %d", got, err, count)
		}
	})
}
