//go:build heavy

package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// These tests are about a replica that has diverged, and reverts only the keys that it has changed.

// bigShard is the size of the values in the one shard to which the tests write.
const bigShard = 200 * 1000

// diverging is a group of n1, the primary, and its replicas.
type diverging struct {
	*kvtest.Cluster
	t *testing.T
}

func newDiverging(t *testing.T, nodes int, opts ...kvtest.Option) diverging {
	c := diverging{testcluster.NewGroup(t, nodes, opts...), t}
	c.fill()
	return c
}

func (c diverging) fill() {
	var b kv.Batch
	for i := range 200 {
		b.Set(fmt.Appendf(nil, "{big}%d", i), value("big", i, 1000))
	}
	_, err := c.Node(0).Write(within(c.t, time.Minute), &b)
	must(c.t, err)
}

// cutOff cuts a node off from all others, and from the coordinator.
func (c diverging) cutOff(i int) {
	c.CutCoordinator(i, true)
	for j := range c.Len() {
		if a, b := c.id(i), c.id(j); a != b {
			c.Network.Partition(a, b)
			c.Network.Partition(b, a)
			c.Network.Cut(a, b)
		}
	}
}

// connect lets a node reach the coordinator again, and some other nodes.
func (c diverging) connect(i int, others ...int) {
	c.CutCoordinator(i, false)
	for _, j := range others {
		c.Network.HealLink(c.id(i), c.id(j))
	}
}

func (diverging) id(i int) cluster.NodeID { return cluster.NodeID(kvtest.ID(i)) }

// setLocally sets keys on a primary without waiting for its replicas.
func (c diverging) setLocally(i int, keys ...string) {
	c.t.Helper()
	for _, k := range keys {
		ctx := within(c.t, time.Minute)
		must(c.t, c.Node(i).Set(ctx, []byte(k), []byte(kvtest.ID(i)), kv.AckLocal()))
	}
}

func (c diverging) promote(i int, o kv.FailoverOptions) {
	c.t.Helper()
	_, err := c.Node(i).Failover(within(c.t, 10*time.Minute), o)
	must(c.t, err)
}

func (c diverging) heal() {
	c.Network.Heal()
	for i := range c.Len() {
		c.CutCoordinator(i, false)
	}
}

// wantSync waits until a replica equals its primary, and checks the kind of its sync.
func (c diverging) wantSync(primary, replica int, kind string) {
	c.t.Helper()
	inStep(c.t, c.Node(primary), c.Node(replica))
	same(c.t, c.Node(primary), c.Node(replica))
	s := c.Node(replica).Status()
	if s.Sync.Kind != kind || s.DroppedTail == 0 ||
		kind == "delta" && s.Sync.ReadBytes > bigShard/10 {
		c.t.Fatalf("%s has dropped %d records, after the sync %+v; want a %s sync",
			s.ID, s.DroppedTail, s.Sync, kind)
	}
	if s.Sync.LeftBytes != 0 || s.Sync.Percent != 100 {
		c.t.Errorf("the sync of %s has ended as %+v", s.ID, s.Sync)
	}
}

func TestRevertAfterACut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDiverging(t, 2)
		c.cutOff(0)
		c.setLocally(0, "{big}1", "{big}2", "{big}new")
		must(t, c.Node(0).Delete(within(t, time.Minute), []byte("{big}3"), kv.AckLocal()))
		c.promote(1, kv.FailoverOptions{})
		c.setLocally(1, "{big}2", "{big}4", "elsewhere")
		c.heal()
		c.wantSync(1, 0, "delta")
	})
}

func TestRevertAfterTwoFailoversInARow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDiverging(t, 3)
		c.cutOff(0)
		c.setLocally(0, "{big}1", "{big}2")
		c.promote(1, kv.FailoverOptions{})
		must(t, c.Node(1).Set(within(t, time.Minute), []byte("{big}2"), []byte("committed")))
		c.cutOff(1)
		c.setLocally(1, "{big}2", "{big}3")
		c.promote(2, kv.FailoverOptions{})
		c.heal()
		c.wantSync(2, 0, "delta")
		c.wantSync(2, 1, "delta")
	})
}

// A failover in the middle of a revert moves the end of the common history. n1 has three records at
// its end. n2 has two of them, and n3 one.
func TestRevertWhileTheCommonEndMoves(t *testing.T) {
	for name, order := range map[string][2]int{"down": {1, 2}, "up": {2, 1}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var held atomic.Bool
				staged := newGate()
				close(staged.Open)
				c := newDiverging(t, 3, kvtest.WithOptions(func(i int, o *kv.Options) {
					testcluster.SetStep(o, func(step string) error {
						if i == 0 && step == "caughtup" && held.Load() {
							staged.Pass()
							return errPlanned // the staging store stays
						}
						return nil
					})
				}))
				first, second := order[0], order[1]
				c.setLocally(0, "{big}1")
				inStep(t, c.Node(0), c.Node(2))
				c.cutOff(2)
				c.setLocally(0, "{big}2")
				inStep(t, c.Node(0), c.Node(1))
				c.cutOff(0)
				c.setLocally(0, "{big}3")

				held.Store(true)
				c.cutOff(second)
				c.connect(first)
				c.promote(first, kv.FailoverOptions{Force: true})
				c.setLocally(first, "{big}4")
				c.connect(0, first)
				<-staged.Reached

				c.cutOff(first)
				c.connect(second, 0)
				c.promote(second, kv.FailoverOptions{Force: true})
				c.setLocally(second, "{big}5")
				held.Store(false)
				c.wantSync(second, 0, "delta")
				c.heal()
				c.wantSync(second, first, "delta")
			})
		})
	}
}

// A primary that is cut off sweeps its receipts. The cutoff is dropped with its tail, so the
// receipts must come back, or the same write would happen again when that node leads.
func TestOnceAfterTheRevertOfASweep(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var engine storage.Engine
		var ahead atomic.Int64
		const lease = 20 * time.Second // it outlasts the wait for the next sweep
		c := newDiverging(t, 2, kvtest.WithCoordinator(cluster.WithLease(lease)),
			kvtest.WithOptions(func(i int, o *kv.Options) {
				o.LagTimeout = time.Hour
				if i != 0 {
					return
				}
				testcluster.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
					engine = e
					return e
				}
				testcluster.SetWall(o, func() time.Time {
					return time.Now().Add(time.Duration(ahead.Load()))
				})
			}))
		once := kv.Once(kv.NewRequestID())
		add := func() {
			t.Helper()
			got, err := c.Node(0).Add(within(t, time.Minute), []byte("{big}sum"), 1, once)
			if got != 1 || err != nil {
				t.Fatalf("the sum is %d, %v; want 1", got, err)
			}
		}
		add()
		c.cutOff(0)
		ahead.Store(int64(time.Hour))
		time.Sleep(11 * time.Second)
		if n := engine.Stats().Receipts; n != 0 {
			t.Fatalf("the primary has %d receipts after its sweep", n)
		}
		ahead.Store(0)
		c.promote(1, kv.FailoverOptions{})
		c.heal()
		c.wantSync(1, 0, "delta")
		c.cutOff(1)
		c.promote(0, kv.FailoverOptions{Force: true})
		add()
	})
}

// A key is deleted after a backup, and set again by a write that a failover drops. An incremental
// backup from the reverted node must have the deletion, or be refused. That also holds if the node
// has purged later tombstones meanwhile, and has collected those that it took for needed.
func TestIncrementalBackupOfARevertedNode(t *testing.T) {
	for name, purges := range map[string]bool{"with all tombstones": false, "after a purge": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newDiverging(t, 2, kvtest.WithCoordinator(cluster.WithLease(5*time.Second)),
					kvtest.WithOptions(func(i int, o *kv.Options) {
						o.LagTimeout, o.JournalBytes = time.Hour, -1
						if i == 0 {
							o.TombstoneBytes = 64 << 10
						}
					}))
				ctx, old := within(t, time.Hour), c.Node(0)
				var full, incremental bytes.Buffer
				base, err := old.Backup(ctx, &full, kv.Version{})
				must(t, err)
				must(t, old.Delete(ctx, []byte("{big}1")))
				churn := func(round int, opts ...kv.WriteOption) {
					for i := 0; purges && i < 40; i++ {
						k := fmt.Appendf(nil, "{churn}%d-%01000d", round, i)
						must(t, old.Set(ctx, k, nil, opts...))
						must(t, old.Delete(ctx, k, opts...))
					}
				}
				churn(0)
				c.cutOff(0)
				c.setLocally(0, "{big}1")
				churn(1, kv.AckLocal())
				if purges {
					must(t, old.Wait(ctx, func(s kv.Status) bool { return s.Tombstones < 80 }))
				}
				c.promote(1, kv.FailoverOptions{})
				c.heal()
				inStep(t, c.Node(1), old)
				c.cutOff(1)
				c.promote(0, kv.FailoverOptions{Force: true})
				c.heal()
				inStep(t, old, c.Node(1))
				if purges {
					churn(2) // so that the tombstone which has come back is purged too
					churn(3)
					time.Sleep(5 * time.Second)
				}

				_, err = old.Backup(ctx, &incremental, base)
				if purges && errors.Is(err, kv.ErrVersionGone) {
					return
				}
				must(t, err)
				restored := newCluster(t, 1).Node(0)
				_, err = kv.Restore(ctx, restored, &full, kv.Incremental(&incremental))
				must(t, err)
				if got := dump(t, restored); len(got) != 199 || got["{big}1"] != "" {
					t.Errorf("%d keys are restored, and the deleted one is %.60q",
						len(got), got["{big}1"])
				}
			})
		})
	}
}

// In the dropped tail, a split has given a shard away, and the old primary has emptied it. Its keys
// cannot be listed, so it comes in full.
func TestRevertOfATailWithASplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDiverging(t, 4, kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.LagTimeout = time.Second
		}))
		ctx := within(t, time.Hour)
		dropped := func(i int) {
			t.Helper()
			c.WaitStatus(i, "the drop of the shard", func(s kv.Status) bool {
				return s.LeftoverKeys == 0 && s.Keys <= 1
			})
		}
		first := cluster.KeySlot([]byte("{big}")) / cluster.SlotsPerShard * cluster.SlotsPerShard
		c.cutOff(1)
		must(t, c.Node(0).Set(ctx, []byte("elsewhere"), nil)) // n2 leaves the in-sync set
		_, err := c.Node(0).Split(ctx, cluster.Slots(first, first+cluster.SlotsPerShard-1),
			[]string{"n3", "n4"})
		must(t, err)
		dropped(0)
		c.cutOff(0)
		c.connect(1, 2, 3)
		c.promote(1, kv.FailoverOptions{Force: true})
		dropped(1)
		c.heal()
		c.wantSync(1, 0, "full")
		if got, err := c.Node(0).Get(ctx, []byte("{big}1")); len(got) != 1000 || err != nil {
			t.Errorf("a key of the other group has %d bytes: %v", len(got), err)
		}
	})
}

// longKeys returns a batch that sets keys of one shard, which take so many bytes.
func longKeys(size int) *kv.Batch {
	var b kv.Batch
	for i := range size / record.MaxKey {
		b.Set(fmt.Appendf(nil, "{long}%0*d", record.MaxKey-len("{long}"), i), nil)
	}
	return &b
}

// largestOffer notes the size of the longest list of keys that n1 sends, and breaks the link for
// lists above a limit.
func (c diverging) largestOffer(limit int) *atomic.Int64 {
	var largest atomic.Int64
	c.Network.Intercept(func(
		from, _ cluster.NodeID, p transport.Protocol, f *transport.Frame,
	) transport.Verdict {
		if from != "n1" || p != "replicate" {
			return transport.Pass
		}
		largest.Store(max(largest.Load(), int64(len(f.Body))))
		if len(f.Body) > limit {
			return transport.Break
		}
		return transport.Pass
	})
	return &largest
}

// A shard whose keys are too many for an offer, or for the link, comes in full, and no other.
func TestRevertWithTooManyKeys(t *testing.T) {
	for name, size := range map[string]int{"for an offer": 8 << 20, "for the link": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newDiverging(t, 2)
				c.cutOff(0)
				c.setLocally(0, "{big}1")
				_, err := c.Node(0).Write(within(t, time.Minute), longKeys(size), kv.AckLocal())
				must(t, err)
				c.promote(1, kv.FailoverOptions{})
				largest := c.largestOffer(512 << 10)
				c.heal()
				c.wantSync(1, 0, "full")
				if tried := largest.Load() > 512<<10; tried != (size < 8<<20) {
					t.Errorf("the longest list had %d bytes", largest.Load())
				}
				if read := c.Node(0).Status().Sync.ReadBytes; read > bigShard/10 {
					t.Errorf("%d bytes were sent, so the big shard was not reverted", read)
				}
			})
		})
	}
}

// Beside hosts of v0.9, an offer is what it was in that release.
func TestNoRevertBelowLevel12(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := diverging{kvtest.NewGroup(t, 2, kvtest.WithCoordinator(
			cluster.WithView(cluster.View{Version: 1, Level: 11}))), t}
		c.fill()
		c.cutOff(0)
		c.setLocally(0, "{big}1")
		c.promote(1, kv.FailoverOptions{})
		largest := c.largestOffer(0)
		c.heal()
		c.wantSync(1, 0, "full")
		if level := c.Node(0).View().Level; level != 11 || largest.Load() != 0 {
			t.Errorf("at level %d, an offer had a list of %d bytes", level, largest.Load())
		}
	})
}

// slowCaptures is an engine whose captures take a second each, once slow is set.
type slowCaptures struct {
	storage.Snapshotter
	slow *atomic.Bool
}

func (e slowCaptures) Capture(
	shard cluster.Shard, req storage.CaptureRequest,
) (storage.Capture, error) {
	if e.slow.Load() {
		time.Sleep(time.Second)
	}
	return e.Snapshotter.Capture(shard, req)
}

// In a large store, the list takes longer than a replica waits for its primary's answer.
func TestListOfKeysMayTakeLong(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var slow atomic.Bool
		c := diverging{kvtest.NewGroup(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				testcluster.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
					return slowCaptures{e.(storage.Snapshotter), &slow}
				}
			}
		})), t}
		c.fill()
		c.cutOff(0)
		for i := range 20 {
			c.setLocally(0, fmt.Sprint("key", i))
		}
		c.promote(1, kv.FailoverOptions{})
		slow.Store(true)
		c.heal()
		c.wantSync(1, 0, "delta")
	})
}
