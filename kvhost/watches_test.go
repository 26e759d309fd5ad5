//go:build heavy

package kvhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/transport"
)

// crowd is three peers and a host without a copy, over TCP and in real time, and their many users.
type crowd struct {
	*hosts
	ctx   context.Context
	users sync.WaitGroup
	each  int // users on each host
	ports map[string]transport.Transport
}

func withCrowd(t *testing.T, f func(*crowd)) {
	t.Parallel() // most of the time goes into waiting for the first election
	c := &crowd{hosts: &hosts{T: t, dir: t.TempDir(), up: map[string]*Host{}},
		each: testkit.BySize(100, 100, 20_000), ports: map[string]transport.Transport{}}
	if raceEnabled { // it makes a large crowd 30 times as slow
		c.each = min(c.each, 500)
	}
	var peers []string
	for _, id := range []string{"a", "b", "c", "web"} {
		port, err := transport.ListenTCP("127.0.0.1:0",
			transport.TCPOptions{NodeID: cluster.NodeID(id), ClusterID: "orders"})
		must(t, err)
		c.ports[id], peers = port, append(peers, id+"="+port.Addr())
	}
	for id, port := range c.ports {
		o := Options{Cluster: "orders", ID: id, Peers: peers[:3], Advertise: port.Addr()}
		if id != "web" {
			o.Dir = filepath.Join(c.dir, id)
		}
		o.Transport = port
		t.Cleanup(func() { must(t, port.Close()) })
		h, err := Open(t.Context(), o)
		must(t, err)
		t.Cleanup(func() { must(t, h.Close()) })
		c.up[id] = h
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer c.users.Wait()
	defer cancel()
	c.ctx = ctx
	for _, h := range c.up {
		must(t, h.Ready(ctx))
	}
	f(c)
}

// step does something, waits for a number of signals, and checks the number of connections.
func (c *crowd) step(what string, signals <-chan error, count int, do func()) {
	c.Helper()
	began := time.Now()
	do()
	c.await(what, signals, count)
	most := int64(0)
	for _, port := range c.ports {
		most = max(most, port.(transport.StatsProvider).Stats().Open)
	}
	c.Logf("%s: %v, at most %d connections on a host", what, time.Since(began), most)
	if most > 80 {
		c.Errorf("%s: a host has %d connections", what, most)
	}
}

func (c *crowd) await(what string, signals <-chan error, count int) {
	c.Helper()
	for i := range count {
		select {
		case err := <-signals:
			must(c.T, err)
		case <-c.ctx.Done():
			c.Fatalf("%s: only %d of %d users", what, i, count)
		}
	}
}

// handOver moves the primary to the next peer. The crowd can starve the hosts. Then that peer may
// be sidelined for a while, or the primary may hand over by itself, so a refusal is not final.
func (c *crowd) handOver() {
	c.Helper()
	var err error
	web := c.up["web"].Node()
	waited := web.Wait(c.ctx, func(kv.Status) bool {
		view := web.View()
		primary := view.Groups[view.GroupIDs()[0]].Primary.Node
		next := map[cluster.NodeID]string{"a": "b", "b": "c", "c": "a"}[primary]
		err = c.up[string(primary)].Node().HandOver(c.ctx, next)
		refused := errors.Is(err, kv.ErrInvalid) || errors.Is(err, kv.ErrBusy)
		if refused {
			c.Log(err)
		}
		return !refused
	})
	must(c.T, errors.Join(waited, err))
}

func (c *crowd) set(key string) func() {
	return func() { must(c.T, c.up["web"].Node().Set(c.ctx, []byte(key), []byte("v"))) }
}

// watch signals when it has its position, and for each event.
func (c *crowd) watch(n *kv.Node, prefix string, signals chan<- error) {
	from, err := n.Position(c.ctx)
	signals <- err
	for _, err := range n.Watch(c.ctx, []byte(prefix), from) {
		signals <- err
	}
}

func TestManyWatchesOverTCP(t *testing.T) {
	testkit.Slow(t)
	withCrowd(t, func(c *crowd) {
		// Half of the users watch the same keys, and the others each their own.
		hosts, half := len(c.up), c.each/2
		signals := make(chan error, 4*hosts*c.each)
		c.step("begin", signals, hosts*c.each, func() {
			for _, h := range c.up {
				for i := range half {
					c.users.Go(func() { c.watch(h.Node(), "news/", signals) })
					c.users.Go(func() { c.watch(h.Node(), fmt.Sprint("user/", i, "/"), signals) })
				}
			}
		})
		c.step("the first event for half of them", signals, hosts*half, c.set("news/1"))
		c.step("an event for one", signals, hosts, c.set("user/7/a"))
		c.step("an event for half of them", signals, hosts*half, c.set("news/2"))
		c.step("100 writes of other keys", nil, 0, func() {
			for range 100 {
				c.set("other")()
			}
		})
		c.step("hand-over", nil, 0, c.handOver)
		c.step("an event for half of them", signals, hosts*half, c.set("news/3"))
		c.step("an event for each of the others", signals, hosts*half, func() {
			for first := 0; first < half; first += 50 {
				var wg sync.WaitGroup
				for i := first; i < first+50; i++ {
					wg.Go(func() {
						key := fmt.Append(nil, "user/", i, "/b")
						if err := c.up["a"].Node().Set(c.ctx, key, nil); err != nil {
							c.Error(err)
						}
					})
				}
				wg.Wait()
			}
		})
	})
}

func TestManyLockWaitersOverTCP(t *testing.T) {
	testkit.Slow(t)
	withCrowd(t, func(c *crowd) {
		held, err := kvlock.Acquire(c.ctx, c.up["a"].Node(), "report", 10*time.Minute)
		must(c.T, err)
		signals := make(chan error, 2*len(c.up)*c.each)
		// Each waiter begins with a few requests, which all at once are an overload.
		const wave = 100
		c.step("begin", nil, 0, func() {
			for range c.each / wave {
				for _, h := range c.up {
					for range wave {
						c.users.Go(func() { c.waitForLock(h.Node(), signals) })
					}
				}
				c.await("begin", signals, wave*len(c.up))
			}
		})
		c.step("a write", nil, 0, c.set("k"))
		c.step("hand-over", nil, 0, c.handOver)
		c.step("a write", nil, 0, c.set("k"))
		c.step("the lock is handed on", signals, 1, func() { must(c.T, held.Release(c.ctx)) })
	})
}

// waitForLock signals when it has found the lock held, and when it has got it.
func (c *crowd) waitForLock(n *kv.Node, signals chan<- error) {
	if _, err := kvlock.TryAcquire(c.ctx, n, "report", time.Minute); !errors.Is(err,
		kvlock.ErrHeld) {
		signals <- fmt.Errorf("a try for a lock that is held: %w", err)
		return
	}
	signals <- nil
	l, err := kvlock.Acquire(c.ctx, n, "report", 10*time.Minute)
	if signals <- err; err == nil {
		<-c.ctx.Done()
		_ = l.Release(c.ctx) // it ends the renewals
	}
}

// A host that has just started has no view yet, so it cannot know that its cluster has several
// groups. These calls must wait for the view, and not fall back on the first node's own group.
func TestCallsOfARestartedHostCoverAllGroups(t *testing.T) {
	testkit.Slow(t)
	for name, call := range map[string]func(c *hosts, n *kv.Node, from kv.Position){
		"Watch": func(c *hosts, n *kv.Node, _ kv.Position) {
			seen := 0
			for _, err := range n.Watch(c.within(time.Minute), []byte("key"), kv.Start) {
				if _, gap := errors.AsType[*kv.GapError](err); gap { // the log began anew
					return
				}
				must(c.T, err)
				if seen++; seen == 10 {
					return
				}
			}
		},
		"Position": func(c *hosts, n *kv.Node, before kv.Position) {
			now, err := n.Position(c.within(time.Minute))
			if must(c.T, err); len(now) < len(before) {
				c.Errorf("the position was %s, and is now %s", before, now)
			}
		},
		"Backup": func(c *hosts, n *kv.Node, _ kv.Position) {
			_, err := n.Backup(c.within(time.Minute), io.Discard, kv.Version{})
			fails(c.T, err, kv.ErrCrossGroup)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(c *hosts) {
				c.adjust = func(o *Options) { o.Spread, o.Copies = true, 2 }
				c.start("a", "b", "c")
				for i := range 10 {
					must(c.T, c.up["a"].Node().Set(c.Context(), fmt.Append(nil, "key", i), nil))
				}
				from, err := c.up["a"].Node().Position(c.Context())
				must(c.T, err)
				c.kill("a")
				call(c, c.open(c.options("a")).Node(), from)
			})
		})
	}
}
