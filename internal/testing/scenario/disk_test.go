//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// onDisk is kvtest.OnDisk with small memtables, except at the long size. It takes the place of
// kvtest.WithOptions, of which a cluster keeps only the last.
func onDisk(change ...func(i int, o *kv.Options)) kvtest.Option {
	return func(c *kvtest.Cluster, coordinator *[]cluster.Option) {
		kvtest.OnDisk()(c, coordinator)
		kvtest.WithOptions(func(i int, o *kv.Options) {
			testcluster.Hooks(o).Disk.Small = testkit.BySize(true, true, false)
			for _, f := range change {
				f(i, o)
			}
		})(c, coordinator)
	}
}

// bothEngines runs a test with nodes in memory and with nodes on disk, in virtual time.
func bothEngines(t *testing.T, f func(t *testing.T, opts ...kvtest.Option)) {
	t.Run("memory", func(t *testing.T) {
		bubble(t, func(t *testing.T) { f(t) })
	})
	t.Run("disk", func(t *testing.T) {
		bubble(t, func(t *testing.T) { f(t, onDisk()) })
	})
}

// The replica's disk is full, or its directory is gone, when it installs the new data. The old data
// stays, and Status shows the error. Once the cause is gone, the sync succeeds by itself.
func TestScenario14DiskFullAtInstall(t *testing.T) {
	t.Run("full", func(t *testing.T) {
		var full atomic.Bool
		scenario14(t, func(o *kv.Options) {
			testcluster.SetFree(o, func() (int64, error) {
				if full.Load() {
					return 1 << 20, nil
				}
				return 1 << 40, nil
			})
		}, func(string) { full.Store(true) }, func(string) { full.Store(false) })
	})
	t.Run("gone", func(t *testing.T) {
		scenario14(t, func(*kv.Options) {},
			func(dir string) { _ = os.Rename(dir, dir+"-gone") },
			func(dir string) { _ = os.Rename(dir+"-gone", dir) })
	})
}

func scenario14(t *testing.T, set func(*kv.Options), breakIt, mendIt func(dir string)) {
	bubble(t, func(t *testing.T) {
		var armed atomic.Bool
		broken := make(chan struct{}, 1)
		dir := ""
		c := newCluster(t, 2, onDisk(func(i int, o *kv.Options) {
			o.SyncPatience = 10 * time.Minute
			if i != 1 {
				return
			}
			dir = o.Dir
			set(o)
			testcluster.SetStep(o, func(s string) error {
				if s == "install" && armed.CompareAndSwap(true, false) {
					breakIt(dir)
					broken <- struct{}{}
				}
				return nil
			})
		}))
		p, r := primary(t, c, 0), c.Node(1)
		earlier(t, c, 1, 50)
		before := dump(t, r)
		armed.Store(true)
		ended := make(chan error, 1)
		go func() { ended <- r.Replicate(within(t, time.Hour), "n1") }()
		<-broken
		time.Sleep(30 * time.Second) // time for several attempts
		s := r.Status()
		if s.State != replica.Joining || s.Sync.Err == nil || !errors.Is(s.Sync.Err, kv.ErrDisk) {
			t.Errorf("with a broken disk the node is %v and its last error %v, want Joining and ErrDisk", s.State, s.Sync.Err)
		}
		if got := dump(t, r); !maps.Equal(got, before) {
			t.Errorf("%d entries of %d are left", len(got), len(before))
		}
		mendIt(dir)
		must(t, <-ended)
		same(t, p, r)
	})
}

// A replica on disk restarts. While the primary lives, the replica continues from its own position.
// While the primary is away, it stays a replica, with its data.
func TestScenario22ReplicaRestarts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, how := range []string{"closed", "killed"} {
		for _, away := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, primary away %v", how, away), func(t *testing.T) {
				bubble(t, func(t *testing.T) { scenario22(t, how, away) })
			})
		}
	}
}

func scenario22(t *testing.T, how string, away bool) {
	shortLog := func(i int, o *kv.Options) { o.LogBytes, o.JournalBytes = 64<<10, -1 }
	c := newCluster(t, 2, onDisk(shortLog))
	p := primary(t, c, 0)
	fill(t, p, "a", 1000, 100)
	follow(t, c, 1, 0)
	ctx := within(t, time.Hour)
	// The log holds the first number of writes, and not the second.
	for round, writes := range []int{20, testkit.BySize(1000, 1000, 3000)} {
		var v kv.Version
		must(t, p.Set(ctx, []byte("seen"), []byte(fmt.Sprint(round)), kv.WriteVersion(&v)))
		inStep(t, p, c.Node(1))
		full := p.Status().SyncsFull
		if how == "closed" {
			must(t, c.Node(1).Close())
		} else {
			c.Kill(1)
		}
		for i := range writes {
			must(t, p.Set(ctx, key("b", i), value("b", i+round, 100), kv.AckLocal()))
		}
		if away {
			c.Network.Isolate("n1")
		}
		c.Restart(1)
		r := c.Node(1)
		if away {
			c.WaitState(1, replica.Stale)
			// A minute later nothing has changed. The replica does not give up, and EarlierData
			// shows what it has. Until it hears from its primary, it cannot know whether its group
			// still owns the slots.
			time.Sleep(time.Minute)
			if s := r.Status(); s.State != replica.Stale || s.Keys == 0 {
				t.Fatalf("without its primary the replica is %v with %d keys", s.State, s.Keys)
			}
			if _, err := r.Get(ctx, []byte("seen"), kv.AtLeast(v)); !errors.Is(err, kv.ErrNoOwner) {
				t.Fatalf("a read of slots that may have moved: %v, want ErrNoOwner", err)
			}
			got, err := r.Get(ctx, []byte("seen"), kv.EarlierData())
			if err != nil || string(got) != fmt.Sprint(round) {
				t.Fatalf("a read of what it has: %q, %v", got, err)
			}
			c.Network.Heal()
		}
		inStep(t, p, r)
		same(t, p, r)
		if n := p.Status().SyncsFull - full; n != 0 {
			t.Fatalf("round %d: %d full syncs, want none", round, n)
		}
	}
}

// All nodes are killed and only a replica returns. It has its data, and an operator can promote it.
func TestScenario37OnlyAReplicaReturns(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, onDisk(), kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		follow(t, c, 2, 0)
		fill(t, p, "a", 500, 100)
		for i := range 3 {
			c.Kill(i)
		}
		time.Sleep(10 * time.Second)
		c.Restart(2)
		r := c.Node(2)
		ctx := within(t, time.Hour)
		if s := r.Status(); s.Keys != 500 {
			t.Fatalf("%d keys are left", s.Keys)
		}
		res, err := r.Failover(ctx, kv.FailoverOptions{})
		must(t, err)
		if res.Primary != "n3" || res.Lost {
			t.Fatalf("n3 should be the primary, with nothing lost: %+v", res)
		}
		for i := range 500 {
			got, err := r.Get(ctx, key("a", i), kv.Linearizable())
			if err != nil || string(got) != string(value("a", i, 100)) {
				t.Fatalf("key %d: %q, %v", i, got, err)
			}
		}
		c.Restart(0)
		c.Restart(1)
		for i := range 2 {
			inStep(t, r, c.Node(i))
			same(t, r, c.Node(i))
		}
	})
}

// After a write, AtLeast reads go to all nodes, across failovers. A read returns the write, waits
// for it, or fails. It never returns older data.
func TestScenario39AtLeastAcrossFailover(t *testing.T) {
	t.Parallel()
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 3, opts...)
		primary(t, c, 0)
		follow(t, c, 1, 0)
		follow(t, c, 2, 0)
		seen, failed := 0, 0
		stop := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			for i := 1; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(3 * time.Millisecond):
				}
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
				var v kv.Version
				if c.Node(i%3).Set(ctx, []byte("k"), []byte(fmt.Sprint(i)), kv.WriteVersion(&v)) == nil {
					for j := range 3 {
						it, err := c.Node(j).Lookup(ctx, []byte("k"), kv.AtLeast(v))
						switch {
						case err != nil:
							failed++
						case string(it.Value) != fmt.Sprint(i):
							t.Errorf("%s shows %s, %d was written", kvtest.ID(j), it.Value, i)
						default:
							seen++
						}
					}
				}
				cancel()
			}
		})
		ctx := within(t, time.Hour)
		for round := range 5 {
			time.Sleep(50 * time.Millisecond)
			lead := leader(c)
			to := (lead + 1) % 3
			// Failover may fail with ErrConflict, because the third node may be ahead.
			if round%2 == 0 {
				must(t, healing(func() error { return c.Node(lead).HandOver(ctx, kvtest.ID(to)) }))
			} else if _, err := c.Node(to).Failover(ctx, kv.FailoverOptions{}); err != nil && !errors.Is(err, kv.ErrConflict) {
				t.Fatal(err)
			}
			for j := range 3 {
				inSync(t, c, j)
			}
		}
		close(stop)
		wg.Wait()
		t.Logf("%d reads saw the write, %d failed", seen, failed)
		if seen < 20 {
			t.Errorf("only %d reads saw the write", seen)
		}
	})
}

// A client repeats a write of unknown outcome with IfVersion, across failovers. The write is
// applied once, or conflicts. It is never applied twice.
func TestScenario40RetryWithVersion(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		opts = append(opts, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
		c := newCluster(t, 3, opts...)
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		follow(t, c, 2, 0)
		ctx := within(t, time.Hour)
		must(t, p.Set(ctx, []byte("k"), []byte("-")))
		unknown := 0
		for round := range 6 {
			leader := -1
			for i := range 3 {
				if c.Node(i).Status().State == replica.Primary {
					leader = i
				}
			}
			client := c.Node((leader + 1) % 3)
			it, err := client.Lookup(ctx, []byte("k"), kv.Linearizable())
			must(t, err)
			want := fmt.Sprintf("%s%d", it.Value, round)
			write := func() error {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				return client.Set(ctx, []byte("k"), []byte(want), kv.IfVersion(it.Version))
			}
			done := make(chan error, 1)
			if round%2 == 0 {
				// The third node's acknowledgements do not reach the primary.
				c.Network.Partition(cluster.NodeID(kvtest.ID((leader+2)%3)), cluster.NodeID(kvtest.ID(leader)))
			}
			go func() { done <- write() }()
			time.Sleep(time.Millisecond)
			c.Kill(leader)
			c.Network.Heal()
			err = <-done
			for tries := 0; err != nil; tries++ {
				if errors.Is(err, kv.ErrConflict) {
					break // an earlier try was applied: nobody else writes
				}
				if errors.Is(err, kv.ErrUnconfirmed) {
					unknown++
				}
				if tries > 100 {
					t.Fatalf("round %d: still no answer after 100 tries: %v", round, err)
				}
				time.Sleep(100 * time.Millisecond)
				err = write()
			}
			c.Restart(leader)
			for j := range 3 {
				inSync(t, c, j) // the group has a primary again
			}
			got, err := client.Get(ctx, []byte("k"), kv.Linearizable())
			must(t, err)
			if string(got) != want {
				t.Errorf("round %d: %q, want %q", round, got, want)
			}
		}
		t.Logf("%d outcomes were unknown", unknown)
		if unknown == 0 {
			t.Error("no write had an unknown outcome, so this test proves nothing")
		}
	})
}

// A primary on disk is killed after it has appended writes and before it has committed them. It
// restarts first and takes writes. No two records share an epoch and LSN, and it ends equal to its
// replica.
func TestScenario42KilledBeforeTheCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var stuck atomic.Bool
		release := make(chan struct{})
		c := newCluster(t, 2, onDisk(func(i int, o *kv.Options) {
			if i == 0 {
				testcluster.SetCommit(o, func() error {
					if stuck.Load() {
						<-release
					}
					return nil
				})
			}
		}))
		p := primary(t, c, 0)
		fill(t, p, "a", 100, 100)
		follow(t, c, 1, 0)
		ctx := within(t, time.Hour)
		versions := map[kv.Version]string{}
		note := func(what string, v kv.Version) {
			t.Helper()
			if was := versions[v]; was != "" {
				t.Fatalf("%s and %s are both %v", was, what, v)
			}
			versions[v] = what
		}
		var v kv.Version
		must(t, p.Set(ctx, []byte("before"), []byte("1"), kv.WriteVersion(&v)))
		note("before", v)
		inStep(t, p, c.Node(1))
		at := c.Node(1).Status().LSN

		stuck.Store(true)
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
				defer cancel()
				if err := p.Set(ctx, key("lost", i), []byte("x")); err == nil {
					t.Errorf("write %d was acknowledged before it was committed", i)
				}
			})
		}
		wg.Wait()
		synctest.Wait()
		if got := c.Node(1).Status().LSN; got != at {
			t.Errorf("the replica is at LSN %d, but its primary has committed only %d", got, at)
		}
		// Let the old process end.
		go func() { time.Sleep(time.Second); stuck.Store(false); close(release) }()
		c.Kill(0)
		c.Restart(0)
		p, r := c.Node(0), c.Node(1)
		must(t, p.Wait(ctx, func(s kv.Status) bool { return s.State == replica.Primary || s.State == replica.Following }))
		for i := range 40 {
			must(t, p.Set(ctx, key("after", i), []byte("x"), kv.WriteVersion(&v)))
			note(fmt.Sprintf("after %d", i), v)
		}
		if p.Status().State != replica.Primary {
			p, r = r, p
		}
		inStep(t, p, r)
		same(t, p, r)
		for it, err := range p.Scan(ctx, nil) {
			must(t, err)
			if was := versions[it.Version]; was == "" && it.Version.Epoch() > 1 {
				t.Errorf("%s has version %v, which no writer was told", it.Key, it.Version)
			}
		}
	})
}

// A key is overwritten with a TTL, expires and is purged while a node is away. The node gets a
// delta and is then promoted, although its clock is two seconds behind. The key stays gone for
// every reader.
func TestScenario43ExpiredAndAClockBehind(t *testing.T) {
	t.Parallel()
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		opts = append(opts, kvtest.WithOptions(func(i int, o *kv.Options) {
			o.LogBytes, o.JournalBytes = 8<<10, -1
			if i == 2 {
				testcluster.SetWall(o, func() time.Time { return time.Now().Add(-2 * time.Second) })
			}
		}))
		c := newCluster(t, 3, opts...)
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		follow(t, c, 2, 0)
		ctx := within(t, time.Hour)
		must(t, p.Set(ctx, []byte("k"), []byte("old")))
		fill(t, p, "a", 100, 100)
		inStep(t, p, c.Node(1))
		inStep(t, p, c.Node(2))
		c.Network.Isolate("n3")
		must(t, p.Set(ctx, []byte("k"), []byte("new"), kv.TTL(time.Second), kv.AckLocal()))
		for i := range 500 { // more than the log holds
			must(t, p.Set(ctx, key("b", i), value("b", i, 100), kv.AckLocal()))
		}
		time.Sleep(1500 * time.Millisecond)
		gone := func(n *kv.Node, opts ...kv.ReadOption) {
			t.Helper()
			if got, err := n.Get(ctx, []byte("k"), opts...); !errors.Is(err, kv.ErrNotFound) {
				t.Errorf("%s shows the expired key: %q, %v", n.Status().ID, got, err)
			}
		}
		gone(p, kv.Linearizable())
		delta := p.Status().SyncsDelta
		c.Network.Heal()
		inStep(t, p, c.Node(2))
		inSync(t, c, 2)
		if p.Status().SyncsDelta == delta {
			t.Error("n3 caught up without a delta")
		}
		_, err := c.Node(2).Failover(ctx, kv.FailoverOptions{})
		must(t, err)
		for i := range 3 {
			inSync(t, c, i)
			gone(c.Node(i))
			gone(c.Node(i), kv.Linearizable())
			gone(c.Node(i), kv.LocalOnly(), kv.EarlierData())
		}
		inStep(t, c.Node(2), c.Node(0))
		same(t, c.Node(2), c.Node(0))
	})
}

// The primary dies while a replica receives a delta. The replica's base is still one consistent
// prefix, and can be promoted. No part of the delta is visible, then or later.
func TestScenario45DeltaCutByDeath(t *testing.T) {
	t.Parallel()
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		g := newGate()
		var armed atomic.Bool
		opts = append(opts, kvtest.WithCoordinator(cluster.WithAutoFailover(false)), kvtest.WithOptions(func(i int, o *kv.Options) {
			o.LogBytes, o.JournalBytes = 8<<10, -1
			if i == 1 {
				var blocks atomic.Int32
				testcluster.SetStep(o, func(s string) error {
					if s == "block" && armed.Load() && blocks.Add(1) == 5 {
						g.Pass()
					}
					return nil
				})
			}
		}))
		c := newCluster(t, 2, opts...)
		p := primary(t, c, 0)
		fillTags(t, p, 100, 20, 100)
		r := follow(t, c, 1, 0)
		inStep(t, p, r)
		before := dump(t, r)
		c.Network.Isolate("n2")
		c.WaitState(1, replica.Stale)
		ctx := within(t, time.Hour)
		for i := range 1000 {
			must(t, p.Set(ctx, key("changed", i), value("changed", i, 100), kv.AckLocal()))
		}
		armed.Store(true)
		c.Network.Heal()
		<-g.Reached
		if s := r.Status(); s.Sync.Kind != "delta" {
			t.Errorf("the sync is of kind %q, want a delta", s.Sync.Kind)
		}
		c.Kill(0)
		close(g.Open)
		synctest.Wait()
		if got := dump(t, r); !maps.Equal(got, before) {
			t.Errorf("%d entries instead of %d while the delta is half there", len(got), len(before))
		}
		_, err := r.Failover(ctx, kv.FailoverOptions{Force: true, AssertDead: true})
		must(t, err)
		if got := dump(t, r); !maps.Equal(got, before) {
			t.Errorf("%d entries instead of %d after the promotion", len(got), len(before))
		}
		must(t, r.Set(ctx, []byte("new"), []byte("1")))
		if dir := r.Status(); dir.Keys != int64(len(before)+1) {
			t.Errorf("%d keys, want %d", dir.Keys, len(before)+1)
		}
	})
}
