//go:build heavy

package kvhost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvcache"
	"github.com/hessonite/kv/kvlock"
)

// Hosts of an earlier release have split their group, and were closed or killed. This release
// starts on their directories without an operator, has all that they had, and goes on.
func TestCompatHosts(t *testing.T) {
	testkit.Slow(t)
	for _, release := range compat.Releases() {
		for _, state := range []string{"closed", "killed"} {
			t.Run(string(release)+"/"+state, func(t *testing.T) {
				withHosts(t, func(c *hosts) {
					release.Unpack(c.T, state, c.dir)
					c.upgrade(release, release.State(c.T, state))
				})
			})
		}
	}
}

// All hosts of an earlier release were killed. The next version of their service has changed in
// several ways, and gets all that done without an operator, and without that release.
func TestCompatStoppedStoreNeedsNoStep(t *testing.T) {
	testkit.Slow(t)
	for _, release := range compat.Releases() {
		was := release.State(t, "killed")
		if len(was.Users) == 0 {
			continue // the release had no tables, or this is its second cluster
		}
		t.Run(string(release), func(t *testing.T) {
			withHosts(t, func(c *hosts) {
				release.Unpack(c.T, "killed", c.dir)
				service := was.NextService()
				c.startStored(was, func(o *Options) {
					o.Parts, o.RaiseLevelAfter = service.Parts(), 10*time.Second
				})
				service.Check(c.within(10*time.Minute), c.T, c.up["b"].Node())
			})
		})
	}
}

// startStored starts the three hosts on the directories that have a state.
func (c *hosts) startStored(was *compat.State, adjust func(*Options)) {
	time.Sleep(time.Until(was.Written.Add(10 * time.Second)))
	// The voters' logs hold the addresses. Here they are only names on the network in memory.
	c.adjust = func(o *Options) {
		o.Cluster, o.Peers = was.Cluster, was.Peers
		private.Of(&o.Node).Disk.Small = false // the logs were written with large memtables
		adjust(o)
	}
	for _, id := range []string{"a", "b", "c"} {
		c.open(c.options(id))
	}
	for _, h := range c.up {
		must(c.T, h.Ready(c.within(2*time.Minute))) // a table waits a minute for a dead process
	}
}

func (c *hosts) upgrade(release compat.Release, was *compat.State) {
	c.startStored(was, func(*Options) {})
	ctx, b := c.within(5*time.Minute), c.up["b"].Node()
	c.hasGroups(was)
	c.finishesTransactions()
	c.hasCopies(was)
	was.CheckReceipts(ctx, c.T, b)
	was.CheckScan(ctx, c.T, b)

	before := b.View()
	c.writeToEachGroup(b, was, "upgraded")
	dead := before.Groups[before.GroupIDs()[0]].Primary.Node.Host()
	c.kill(dead)
	n := b
	if dead == "b" {
		n = c.up["a"].Node()
	}
	c.writeToEachGroup(n, was, "failed over")
	was.CheckReceipts(ctx, c.T, n)
	was.CheckScan(ctx, c.T, n)

	_, err := kvlock.TryAcquire(ctx, n, "held", time.Minute)
	fails(c.T, err, kvlock.ErrHeld)
	l, err := kvlock.TryAcquire(ctx, n, "released", time.Minute)
	must(c.T, err)
	if l.Token() <= was.Token {
		c.Errorf("token %d follows token %d", l.Token(), was.Token)
	}
	must(c.T, l.Release(ctx))
	c.hasCached(n, was)

	c.start(dead) // the level waits for it
	compat.RaiseLevel(c.within(time.Minute), c.T, n)
	was.CheckArchive(c.within(5*time.Minute), c.T, n, release)
	was.CheckTables(c.within(15*time.Minute), c.T, n)
	was.CheckServices(c.within(5*time.Minute), c.T, n)
}

// finishesTransactions waits until no intent and no decision is left.
func (c *hosts) finishesTransactions() {
	c.Helper()
	ctx := c.within(time.Minute)
	for _, h := range c.up {
		for _, n := range h.Nodes() {
			for ; ; time.Sleep(100 * time.Millisecond) {
				s := n.Status()
				if s.Transactions.Intents+s.Transactions.Decisions == 0 {
					break
				} else if ctx.Err() != nil {
					c.Fatalf("%s still has %+v", s.ID, s.Transactions)
				}
			}
		}
	}
}

// hasCached checks that a cache serves its old values while it cannot load new ones.
func (c *hosts) hasCached(n *kv.Node, was *compat.State) {
	c.Helper()
	cache, err := kvcache.New(n, kvcache.Options[string]{Prefix: "cache/", TTL: time.Second,
		StaleWhileRevalidate: time.Hour})
	must(c.T, err)
	defer cache.Close()
	for _, key := range was.Cached {
		got, err := cache.Get(c.within(time.Minute), key, func(context.Context) (string, error) {
			return "", errors.New("the source is down")
		})
		if got != key || err != nil {
			c.Errorf("the cache has %q as %q, %v", key, got, err)
		}
	}
}

// hasGroups compares the view of each host. A node that doubted its data would have a new store ID.
func (c *hosts) hasGroups(was *compat.State) {
	c.Helper()
	for id, h := range c.up {
		v := h.Node().View()
		if v.Level != max(was.Level, feature.Floor) || v.Placement != was.Placement ||
			len(v.Groups) != len(was.Groups) {
			c.Fatalf("%s has %v with %+v; want level %d, %+v and %v",
				id, v, v.Placement, was.Level, was.Placement, was.Groups)
		}
		for i, group := range v.GroupIDs() {
			g, want, stores := v.Groups[group], was.Groups[i], map[string]string{}
			for _, m := range g.Members {
				stores[string(m.Node)] = m.Store.String()
			}
			if g.ID.String() != want.ID || g.Name != want.Name || g.Slots.String() != want.Slots ||
				g.Epoch < want.Epoch || !maps.Equal(stores, want.Stores) {
				c.Errorf("%s has %v with stores %v; want %v", id, g, stores, want)
			}
		}
		if voters := c.voters(id); voters != "abc" {
			c.Errorf("%s knows the voters %q", id, voters)
		}
	}
}

// hasCopies checks the store of each member. A full sync would hide that one had lost its data.
//
// Killed hosts differ by a write that was not acknowledged. If the member that lacks it is the
// first to be back, it leads, and the others get the shard of that write anew.
func (c *hosts) hasCopies(was *compat.State) {
	c.Helper()
	for _, h := range c.up {
		for _, n := range h.Nodes() {
			s := n.Status()
			tailOnly := s.DroppedTail > 0 && s.Sync.ReadEntries < s.Keys/10
			if s.Sync.Kind == "full" && !tailOnly {
				c.Errorf("%s has needed a full copy of %d entries", s.ID, s.Sync.ReadEntries)
			}
			if g, ok := n.View().GroupOf(cluster.NodeID(s.ID)); ok {
				was.CheckCopy(c.within(time.Minute), c.T, n, g.Slots)
			}
		}
	}
}

// writeToEachGroup overwrites one old key of each group.
func (c *hosts) writeToEachGroup(n *kv.Node, was *compat.State, value string) {
	c.Helper()
	v, ctx := n.View(), c.within(time.Minute)
	for i, done := 0, map[cluster.GroupID]bool{}; len(done) < len(v.Groups); i++ {
		it := kv.Item{Key: fmt.Appendf(nil, "early/plain/%02d", i), Value: []byte(value)}
		if g, _ := v.Owner(cluster.KeySlot(it.Key)); !done[g.ID] {
			// With Once, the write outlasts a primary that dies.
			must(c.T, n.Set(ctx, it.Key, it.Value, kv.Once(kv.NewRequestID()),
				kv.WriteVersion(&it.Version)))
			was.Note(it)
			done[g.ID] = true
		}
	}
}
