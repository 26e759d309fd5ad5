//go:build heavy

package kvhost

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
)

// tellsCopies reports whether the file system of the tests can tell a copy from its original.
func tellsCopies(t *testing.T) bool {
	known := disk.FileID(t.TempDir()) != ""
	if !known {
		t.Log("nothing was tested: this file system cannot tell a copy from its original")
	}
	return known
}

func TestClosedClusterServesFromCopies(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ids, root := []string{"a", "b", "c"}, t.TempDir()
	var peers []string
	for _, id := range ids {
		peers = append(peers, id+"="+testport.Addr(t))
	}
	run := func(dir string, want int64) {
		var all []*Host
		for _, id := range ids {
			h, err := Open(ctx, Options{Cluster: "orders", ID: id, Peers: peers,
				Dir: filepath.Join(root, dir, id)})
			must(t, err)
			defer h.Close()
			all = append(all, h)
		}
		must(t, inParallel(all, func(h *Host) error { return h.Ready(ctx) }))
		if got, err := all[1].Node().Add(ctx, []byte("n"), 1); err != nil || got != want {
			t.Fatalf("in %s: %d, %v; want %d", dir, got, err, want)
		}
		must(t, inParallel(all, (*Host).Close))
	}
	run("old", 1)
	cp := exec.CommandContext(ctx, "cp", "-a",
		filepath.Join(root, "old"), filepath.Join(root, "new"))
	if out, err := cp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	run("new", 2)
}

// close closes hosts one after the other.
func (c *hosts) close(ids ...string) {
	c.Helper()
	for _, id := range ids {
		must(c.T, c.up[id].Close())
	}
}

// copyOf copies a closed directory. The function that it returns puts the copy in the place of the
// directory, and if it is called again, the original.
func (c *hosts) copyOf(dir string) (swap func()) {
	c.Helper()
	other := filepath.Join(c.TempDir(), "copy")
	must(c.T, os.CopyFS(other, os.DirFS(dir)))
	return func() {
		must(c.T, os.Rename(dir, other+"~"))
		must(c.T, os.Rename(other, dir))
		must(c.T, os.Rename(other+"~", other))
	}
}

func onePeer(o *Options) { o.Peers = o.Peers[:1] }

func TestOnlyHostServesFromACopy(t *testing.T) {
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.adjust = onePeer
		for i := range int64(3) { // the last one is a copy of a copy
			c.start("a")
			c.count("a", i+1)
			c.close("a")
			c.copyOf(c.options("a").Dir)()
		}
	})
}

func TestOlderCopySaysWhatItIs(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.adjust = onePeer
		c.start("a")
		c.count("a", 1)
		c.close("a")
		swap := c.copyOf(filepath.Join(c.options("a").Dir, nodeDir))
		c.start("a")
		c.count("a", 2)
		c.close("a")
		swap()
		for range 2 { // it still says so after a restart
			h := c.open(c.options("a"))
			words := []string{`"a" is a copy`, "kvctl failover -force"}
			fails(c.T, h.Ready(c.within(10*time.Second)), kv.ErrNoOwner, words...)
			fails(c.T, h.Node().Ready(c.within(time.Second)), kv.ErrRecovering, words...)
			fails(c.T, h.Node().Set(c.Context(), []byte("k"), nil), kv.ErrNoOwner, words...)
			_, err := h.Node().Get(c.within(time.Second), []byte("n"))
			fails(c.T, err, kv.ErrNoOwner, words...)
			_, err = h.Node().Count(c.Context(), nil)
			fails(c.T, err, kv.ErrNoOwner, words...)
			if why := fmt.Sprint(c.status("a").Reason); !strings.Contains(why, words[0]) {
				c.Errorf("the reason in Status is %s", why)
			}
			c.close("a")
		}
		n := c.open(c.options("a")).Node()
		_ = n.Ready(c.within(10 * time.Second))
		_, err := n.Failover(c.within(time.Minute), kv.FailoverOptions{Force: true})
		must(c.T, err)
		c.count("a", 2)
	})
}

// The old directory has an old voter too, whose view names the incarnation that closed it.
func TestOlderCopyOfAHostDoesNotLead(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		primary, second, third := c.roles()
		c.kill("a", "b", "c")
		swap := c.copyOf(c.options(primary).Dir)
		c.start("a", "b", "c")
		c.count("a", 2)
		c.kill("a", "b", "c")
		swap()
		n := c.open(c.options(primary)).Node()
		if _, err := n.Get(c.within(5*time.Second), []byte("n")); err == nil {
			c.Fatal("the copy serves alone")
		}
		c.start(second, third)
		must(c.T, c.up[primary].Ready(c.within(time.Minute)))
		c.count(primary, 3)
	})
}

func TestHostsWithSeveralNodesServeFromCopies(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Spread = true }
		c.start("a", "b", "c")
		c.count("a", 1)
		if n := len(c.up["a"].Nodes()); n < 2 {
			c.Fatalf("a has %d nodes", n)
		}
		c.close("a", "b", "c")
		for id := range c.up {
			c.copyOf(c.options(id).Dir)()
		}
		c.start("a", "b", "c")
		c.count("b", 2)
		for _, g := range c.up["a"].Node().View().Groups {
			for _, m := range g.Members {
				if !m.Store.IsCopy() {
					c.Errorf("%v has not kept its data in group %v", m.Node, g.ID)
				}
			}
		}
	})
}
