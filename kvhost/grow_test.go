package kvhost

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/kvbalance"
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
