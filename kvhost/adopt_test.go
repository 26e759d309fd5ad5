//go:build heavy

package kvhost

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/transport"
)

// countAlone opens a standalone node, adds one, and checks the sum.
func (c *hosts) countAlone(dir string, want int64) {
	c.Helper()
	n, err := kv.Open(c.Context(), kv.Options{Dir: dir})
	must(c.T, err)
	got, err := n.Add(c.Context(), []byte("n"), 1)
	if err = errors.Join(err, n.Close()); err != nil || got != want {
		c.Fatalf("standalone: %d, %v; want %d", got, err, want)
	}
}

func TestStandaloneBecomesThreePeersAndBack(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		dir := c.options("b").Dir
		c.countAlone(dir, 1)
		c.start("a", "c", "b")
		c.count("a", 2)
		c.follows("abc", 3, 2)

		fails(c.T, Standalone(c.Context(), dir), kv.ErrLocked)
		c.stop("b")
		fails(c.T, Standalone(c.Context(), dir), kv.ErrInvalid, "only voter")
		_, err := kv.Open(c.Context(), kv.Options{Dir: dir})
		fails(c.T, err, kv.ErrForeign, "kvctl standalone")
		c.roll("bac", "c")
		c.stop("abc")
		fails(c.T, Standalone(c.Context(), dir), kv.ErrInvalid, "only voter")
		// A host that is killed leaves the folder of its sockets.
		must(c.T, os.Mkdir(filepath.Join(c.options("c").Dir, "run"), 0o700))
		must(c.T, Standalone(c.Context(), c.options("c").Dir))
		c.countAlone(c.options("c").Dir, 3)
	})
}

// Released locks leave no key. Only the position of the empty store keeps their tokens rising.
func TestTokensRiseFromStandaloneToPeersAndBack(t *testing.T) {
	testkit.RealTime(t)
	withHosts(t, func(c *hosts) {
		dir, last := c.options("a").Dir, uint64(0)
		turn := func(n *kv.Node) {
			l, err := kvlock.Acquire(c.within(time.Minute), n, "jobs", 10*time.Second)
			must(c.T, err)
			if l.Token() <= last {
				c.Errorf("token %d follows token %d", l.Token(), last)
			}
			last = l.Token()
			must(c.T, l.Release(c.Context()))
		}
		alone := func() {
			n, err := kv.Open(c.Context(), kv.Options{Dir: dir})
			must(c.T, err)
			turn(n)
			turn(n)
			must(c.T, n.Close())
		}
		alone()
		c.roll("a", "a")
		turn(c.up["a"].Node())
		c.stop("a")
		must(c.T, Standalone(c.Context(), dir))
		alone()
	})
}

// An earlier release advised to move the directory.
func TestStandaloneThatWasMovedByHand(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.countAlone(filepath.Join(c.options("a").Dir, nodeDir), 1)
		c.roll("a", "a")
		c.count("a", 2)
	})
}

// A large store takes long to open. The empty peers must not go ahead meanwhile.
func TestPeersWaitForOneThatOpens(t *testing.T) {
	testkit.RealTime(t)
	withHosts(t, func(c *hosts) {
		listening, err := c.net.Listen(
			transport.MemoryOptions{NodeID: "a", ClusterID: "orders", Addr: "a:1"})
		must(c.T, err)
		defer listening.Close()
		c.open(c.options("b"))
		fails(c.T, c.open(c.options("c")).Ready(c.within(10*time.Second)), kv.ErrNoQuorum)
	})
}

func TestStandaloneDirectoryIsRefused(t *testing.T) {
	withHosts(t, func(c *hosts) {
		o := c.options("d")
		o.Advertise = "d:1"
		n, err := kv.Open(c.Context(), kv.Options{Dir: o.Dir})
		must(c.T, err)
		_, err = c.try(c.Context(), c.listing("d", "d"))
		fails(c.T, err, kv.ErrLocked)
		must(c.T, n.Close())
		_, err = c.try(c.Context(), o)
		fails(c.T, err, kv.ErrInvalid, `list "d" in Options.Peers`)
		c.countAlone(o.Dir, 1)
	})
}

// No other copy could replace what a member drops.
func TestDamagedStandaloneIsNotAdopted(t *testing.T) {
	withHosts(t, func(c *hosts) {
		o, key := c.listing("a", "a"), []byte("k")
		set := func(value []byte) {
			n, err := kv.Open(c.Context(), kv.Options{Dir: o.Dir})
			must(c.T, err)
			must(c.T, errors.Join(n.Set(c.Context(), key, value), n.Close()))
		}
		set(make([]byte, 5000))
		logs, err := filepath.Glob(filepath.Join(o.Dir, "store-*", "*.vlog"))
		must(c.T, err)
		flipByte(c.T, logs[0])
		h, err := c.try(c.Context(), o)
		if err == nil {
			defer h.Close()
			_, lost := h.Node().Get(c.within(time.Minute), key)
			c.Log("the key:", lost, "ready:", h.Ready(c.within(time.Minute)))
		}
		fails(c.T, err, kv.ErrDamaged, "through kv.Open")
		set([]byte("v"))
		c.roll("a", "a")
	})
}

// A cluster that runs without this package may have the name "". Each member would found its own.
func TestMemberOfANamelessClusterIsNotAdopted(t *testing.T) {
	withHosts(t, func(c *hosts) {
		o := c.options("a")
		e, err := badger.Open(c.Context(), badger.Options{Dir: o.Dir, Member: true, Incarnation: 1})
		must(c.T, err)
		must(c.T, e.Close())
		h, err := c.try(c.Context(), o)
		if err == nil {
			defer h.Close()
		}
		fails(c.T, err, kv.ErrForeign, "node of a cluster")
	})
}

func TestGroupsStayWithOnePeer(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Spread = true }
		c.found("ab")
		c.count("a", 1)
		c.roll("ab", "a")
		c.stop("ab")
		fails(c.T, Standalone(c.Context(), c.options("a").Dir), kv.ErrInvalid, "has 2")
		c.roll("a", "a")
		c.count("a", 2)
	})
}

// An earlier release has founded an empty cluster beside the data of a standalone node.
func TestHostWithStrayDataIsNotReady(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Advertise = o.ID + ":1" }
		c.found("a")
		c.roll("b", "a")
		c.stop("b")
		dir := filepath.Join(c.options("b").Dir, nodeDir)
		must(c.T, os.RemoveAll(dir))
		n, err := kv.Open(c.Context(), kv.Options{ID: "b", Dir: dir})
		must(c.T, err)
		must(c.T, errors.Join(n.Set(c.Context(), []byte("k"), nil), n.Close()))
		b := c.open(c.listing("b", "a"))
		fails(c.T, b.Ready(c.within(time.Minute)), kv.ErrInvalid, "`kvctl reset b`")
		must(c.T, b.Node().Reset(c.within(time.Minute)))
		must(c.T, b.Ready(c.within(time.Minute)))
	})
}

// dyingFS makes so many changes, and no more.
type dyingFS struct {
	disk.OS
	left *int
}

var errDied = errors.New("the process has died")

func (d dyingFS) do(change func() error) error {
	if *d.left--; *d.left < 0 {
		return errDied
	}
	return change()
}

func (d dyingFS) Mkdir(p string) error  { return d.do(func() error { return d.OS.Mkdir(p) }) }
func (d dyingFS) Remove(p string) error { return d.do(func() error { return d.OS.Remove(p) }) }

func (d dyingFS) RemoveAll(p string) error {
	return d.do(func() error { return d.OS.RemoveAll(p) })
}

func (d dyingFS) Rename(from, to string) error {
	return d.do(func() error { return d.OS.Rename(from, to) })
}

// The process dies at each step of both ways. Nobody may open the directory without its data.
func TestConversionsSurviveACrash(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		o, count := c.listing("a", "a"), int64(1)
		c.countAlone(o.Dir, count)
		whole := func() {
			n, err := kv.Open(c.Context(), kv.Options{Dir: o.Dir})
			if err != nil {
				fails(c.T, err, kv.ErrForeign)
				return
			}
			must(c.T, n.Close())
			count++
			c.countAlone(o.Dir, count)
		}
		for steps, died := 0, true; died; steps++ {
			cfg, err := newConfig(o)
			must(c.T, err)
			cfg.fs = dyingFS{left: new(steps)}
			died = errors.Is(cfg.adopt(c.Context()), errDied)
			whole()
			c.roll("a", "a")
			count++
			c.count("a", count)
			c.stop("a")

			err = standalone(c.Context(), dyingFS{left: new(steps)}, o.Dir)
			died = died || errors.Is(err, errDied)
			if whole(); holds(o.Dir, leavingDir) {
				_, err = c.try(c.Context(), o)
				fails(c.T, err, kv.ErrForeign, "kvctl standalone")
			}
			must(c.T, Standalone(c.Context(), o.Dir))
		}
		c.countAlone(o.Dir, count+1)
	})
}
