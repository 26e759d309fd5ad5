//go:build heavy

package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

func TestScenario60AwayDuringTheSplit(t *testing.T) {
	testkit.Slow(t)
	for away, slots := range map[int]cluster.SlotSet{1: highHalf, 3: lowHalf} {
		splitCase(t, kvtest.ID(away)+" hangs", func(t *testing.T, r *splitRig) {
			fill(t, r.Node(0), "a", 20, 20)
			r.at(0, "split stopped", func() error {
				r.CutCoordinator(away, true)
				r.Network.Isolate(cluster.NodeID(kvtest.ID(away)))
				return nil
			})
			must(t, r.trySplit())
			p, other := r.leader(slots), r.Node(3-away)
			must(t, p.Delete(t.Context(), keysOf(slots, "a", 1)[0]))
			time.Sleep(2 * splitLag)
			if other.Status().LeftoverKeys == 0 {
				t.Error("shards were dropped while their group lacked a copy")
			}
			full := p.Status().SyncsFull
			r.Network.Heal()
			r.CutCoordinator(away, false)
			r.rest()
			if same(t, p, r.Node(away)); p.Status().SyncsFull != full {
				t.Error("it came back by a full sync")
			}
		})
	}
	splitCase(t, "it restarts after two splits", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 20, 20)
		r.at(0, "split stopped", func() error { r.Kill(3); return nil })
		_, err := r.Node(0).Split(t.Context(), lowHalf, []string{"n2", "n3", "n4"})
		must(t, err)
		p := r.leader(lowHalf)
		_, err = p.Split(t.Context(), cluster.Slots(0, 4095), []string{p.Status().Replicas[0].ID})
		must(t, err)
		r.Restart(3)
		r.rest()
		if same(t, p, r.Node(3)); p.Status().SyncsFull != 0 {
			t.Error("it came back by a full sync")
		}
	}, kvtest.OnDisk())
	splitCase(t, "it reads the old log on", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 20, 20)
		r.at(0, "split stopped", func() error { r.CutCoordinator(3, true); return nil })
		_, err := r.Node(0).Split(t.Context(), lowHalf, []string{"n2", "n3", "n4"})
		must(t, err)
		k := keysOf(lowHalf, "a", 1)[0]
		r.until("the drop", func() bool {
			return r.Node(3).ShardBytes()[cluster.KeySlot(k).Shard()] == 0
		})
		_, err = r.Node(3).Get(t.Context(), k, kv.Stale(time.Hour))
		must(t, err)
		r.CutCoordinator(3, false)
		r.rest()
		same(t, r.Node(2), r.Node(3))
	})
	splitCase(t, "incremental backups", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 20, 20)
		var base bytes.Buffer
		since, err := r.Node(0).Backup(t.Context(), &base, kv.Version{})
		must(t, err)
		must(t, r.trySplit())
		fill(t, r.Node(0), "b", 20, 20)
		for range 2 { // before and after the drop
			for _, p := range []*kv.Node{r.leader(lowHalf), r.leader(highHalf)} {
				var more bytes.Buffer
				if _, err = p.Backup(t.Context(), &more, since); errors.Is(err, kv.ErrVersionGone) {
					continue
				}
				must(t, err)
				got := restoredKeys(t, bytes.NewBuffer(base.Bytes()), kv.Incremental(&more))
				if got != p.Status().Keys {
					t.Errorf("%d keys were restored, want %d", got, p.Status().Keys)
				}
			}
			r.rest()
		}
	})
}

// comeBack gives slots of one part to the other, which must find nothing in them.
func (r *splitRig) comeBack(slots cluster.SlotSet, to *kv.Node) {
	t := r.t
	t.Helper()
	must(t, r.leader(slots).ReleaseSlots(t.Context(), slots))
	r.until("the release", func() bool { return to.View().Unowned().Equal(slots) })
	if a, err := to.AssignSlots(t.Context(), slots, kv.Adopt()); err != nil || !a.Slots.IsEmpty() {
		t.Fatalf("%v were adopted: %v", a.Slots, err)
	}
	must(t, to.Set(t.Context(), keyIn(slots), nil))
	time.Sleep(2 * splitLag)
	must(t, to.Delete(t.Context(), keyIn(slots), kv.IfExists()))
	for k := range scanned(t, to) {
		if slots.Has(cluster.KeySlot([]byte(k))) {
			t.Errorf("%s is back", k)
		}
	}
}

func TestScenario61AfterTheDrop(t *testing.T) {
	splitCase(t, "the process dies", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 40, 20)
		must(t, r.trySplit())
		r.until("the drop", func() bool { return r.Node(0).Status().LeftoverKeys == 0 })
		r.crash(0)
		r.rest()
		r.comeBack(cluster.Slots(0, 5000), r.leader(highHalf))
		same(t, r.Node(0), r.Node(1))
	})
	for _, step := range []string{"block", "received"} {
		splitCase(t, "a sync is at "+step, func(t *testing.T, r *splitRig) {
			fill(t, r.Node(0), "a", 40, 20)
			must(t, r.Node(1).Reset(t.Context()))
			gate := newGate()
			r.at(1, step, func() error { gate.Pass(); return errPlanned })
			must(t, r.Node(1).Replicate(t.Context(), "n1", kv.Async()))
			<-gate.Reached
			err := r.trySplit()
			time.Sleep(2 * splitLag)
			close(gate.Open)
			must(t, err)
			r.rest()
			same(t, r.Node(0), r.Node(1))
			r.comeBack(lowHalf, r.Node(0))
		})
	}
	for to, slots := range map[int]cluster.SlotSet{0: lowHalf, 2: highHalf} {
		splitCase(t, fmt.Sprint("back before the drop to ", to), func(t *testing.T, r *splitRig) {
			fill(t, r.Node(0), "a", 40, 20)
			must(t, r.trySplit())
			r.comeBack(slots, r.leader(cluster.AllSlots().Minus(slots)))
		})
	}
	splitCase(t, "a new group adopts no noted shard", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 40, 20)
		must(t, r.trySplit())
		time.Sleep(splitLag / 4)
		must(t, r.Node(1).Detach(t.Context()))
		r.comeBack(lowHalf, r.Node(1))
	})
	splitCase(t, "an assignment is decided late", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 40, 20)
		must(t, r.trySplit())
		must(t, r.leader(lowHalf).ReleaseSlots(t.Context(), lowHalf))
		time.Sleep(2 * splitLag)
		var late cluster.Command
		r.intercept(cluster.AddSlots{}.Name(),
			func(c cluster.Command, _ passing) (cluster.View, error) {
				late = c
				return cluster.View{}, cluster.ErrUnavailable
			})
		_, err := r.Node(0).AssignSlots(t.Context(), lowHalf)
		mustMatch(t, err, kv.ErrUnconfirmed)
		must(t, r.Node(3).Detach(t.Context())) // new views, in which the first group is the same
		must(t, r.Node(3).Replicate(t.Context(), "n3"))
		time.Sleep(2 * splitLag)
		_, err = r.Coordinator.Propose(t.Context(), late)
		must(t, err)
		r.WaitStatus(0, "all slots", func(s kv.Status) bool { return s.Slots == cluster.NumSlots })
		fill(t, r.Node(0), "a", 40, 20)
	})
}

// n1 leads, n2 leaves with half of the slots, and n3 is the voter that has not heard of it.
func TestScenario62RecoverLosesTheSplit(t *testing.T) {
	testkit.Slow(t)
	for name, lag := range map[string]time.Duration{"noted": time.Hour, "dropped": splitLag} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newRaftCluster(t, 3, t.TempDir(), false, func(_ int, o *kv.Options) {
					o.LagTimeout = lag
				})
				born := splitBehindAVoter(t, c)
				want, old, heir := scanned(t, c.nodes[0]), dump(t, c.nodes[0]), dump(t, c.nodes[1])
				recoverLastVoter(t, c)
				a, b, ctx := c.nodes[0], c.nodes[1], within(t, 2*time.Minute)
				mustMatch(t, b.Join(ctx, "orders"), kv.ErrInvalid)
				must(t, a.Wait(ctx, func(s kv.Status) bool { return s.CanWrite }))
				_, err := a.Get(ctx, keysOf(lowHalf, "a", 1)[0])
				mustMatch(t, err, kv.ErrNoOwner)
				given, s := a.Status().GivenAway, b.Status()
				if len(given) != 1 || given[0].To != born || !given[0].Slots.Equal(lowHalf) ||
					s.State != replica.Unassigned || s.Holds != born || s.Reason == nil {
					t.Errorf("n1 has given away %v; n2 is %+v", given, s)
				}
				if !maps.Equal(dump(t, a), old) || !maps.Equal(dump(t, b), heir) {
					t.Fatal("a store has changed")
				}

				must(t, a.ReleaseSlots(ctx, lowHalf))
				must(t, b.Detach(ctx))
				_, err = b.AssignSlots(ctx, lowHalf, kv.Adopt())
				must(t, err)
				if got := scanned(t, b); len(got) != len(want) {
					t.Errorf("%d keys are served again, want %d", len(got), len(want))
				}
			})
		})
	}
}

func splitBehindAVoter(t *testing.T, c *raftCluster) cluster.GroupID {
	p, ctx := c.nodes[0], within(t, time.Minute)
	must(t, p.Join(ctx, "orders"))
	c.joined()
	fill(t, p, "a", 20, 20)
	c.shut(2)
	time.Sleep(5 * time.Second) // its voter may have led
	born, err := p.Split(ctx, lowHalf, []string{"n2"})
	must(t, err)
	fill(t, p, "b", 20, 20)
	time.Sleep(2 * splitLag)
	return born
}

// recoverLastVoter makes n3 the only voter, and opens all nodes with it.
func recoverLastVoter(t *testing.T, c *raftCluster) {
	c.kill(0)
	c.kill(1)
	must(t, consensus.Recover(t.Context(), consensus.Options{ID: "n3", Transport: c.ends[2],
		Peers: c.peers, Dir: filepath.Join(c.dir, "n3", "raft")}))
	c.open(2)
	for i := range 2 {
		id := c.peers[i].ID
		must(t, os.RemoveAll(filepath.Join(c.dir, id, "raft")))
		c.ends[i] = c.network.Node(c.id(i))
		v, err := consensus.Open(t.Context(), consensus.Options{ID: id, Transport: c.ends[i],
			Peers: c.peers[2:], Timing: consensus.ForLAN(), ManualFailover: true})
		must(t, err)
		c.voters[i] = v
		c.nodes[i], err = kv.Open(t.Context(), kv.Options{ID: id, Transport: c.ends[i],
			Coordinator: v, Dir: filepath.Join(c.dir, id, "data")})
		must(t, err)
	}
}

// A node holds the data of a group that has ended. The view alone does not make it follow. An order
// does, also after a restart.
func TestSplitOffDataNeedsAnOrder(t *testing.T) {
	splitCase(t, "on disk", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 20, 20)
		_, err := r.Node(0).Split(t.Context(), lowHalf, []string{"n4"})
		must(t, err)
		r.comeBack(lowHalf, r.Node(0))
		must(t, r.Node(3).Detach(t.Context()))
		v := r.Node(3).View()
		g, _ := v.GroupOf("n1")
		_, err = r.Coordinator.Propose(t.Context(),
			cluster.AddMember{On: g.On(), Member: v.Nodes["n4"].MemberID()})
		must(t, err)
		r.WaitStatus(3, "standing aside", func(s kv.Status) bool {
			return s.State == replica.Unassigned && errors.Is(s.Reason, kv.ErrInvalid)
		})
		r.at(3, "dial", func() error { r.Network.Isolate("n4"); return errPlanned })
		must(t, r.Node(3).Replicate(t.Context(), "n1", kv.Async()))
		r.Kill(3)
		r.Network.Heal()
		r.Restart(3)
		same(t, r.Node(0), r.Node(3))
	}, kvtest.OnDisk())
}
