//go:build heavy

package scenario

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// abandon makes a node release all slots and leave its group, which it leads alone.
func abandon(t testing.TB, n *kv.Node) {
	t.Helper()
	must(t, n.ReleaseSlots(within(t, time.Minute), cluster.AllSlots()))
	must(t, n.Detach(within(t, time.Minute)))
}

// A watch shows the changes of its own group, and nothing of a group that the node led before.
func TestWatchFromStartShowsItsOwnGroupOnly(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 3, opts...)
		ctx := within(t, time.Hour)
		n, other := primary(t, c, 0), c.Node(1)
		must(t, n.Set(ctx, []byte("old"), []byte("1")))
		must(t, n.Set(ctx, []byte("older"), []byte("1")))
		must(t, n.Delete(ctx, []byte("older")))
		abandon(t, n)
		primary(t, c, 1)
		must(t, other.Set(ctx, []byte("between"), []byte("1")))
		abandon(t, other)
		a, err := n.AssignSlots(ctx, cluster.AllSlots())
		if err != nil || !a.Slots.IsEmpty() {
			t.Fatalf("adopted %+v, %v; want nothing", a, err)
		}
		r := follow(t, c, 2, 0)
		now := startWatch(t, n, "", kv.Now)
		synctest.Wait()
		must(t, n.Set(ctx, []byte("new"), []byte("1")))
		for what, w := range map[string]*watcher{"Now": now, "Start": startWatch(t, n, "", kv.Start), "Start on a replica": startWatch(t, r, "", kv.Start)} {
			time.Sleep(time.Second) // a replica learns of a commit a little later
			events, _ := w.stop()
			wantEvents(t, what, events, "new=1")
		}
	})
}

// A group's log does not contain the data that the group adopted at its start. So a watch from
// Start reports a gap, and a consumer that wants everything has to scan.
func TestWatchFromStartOverAdoptedData(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 1, opts...)
		ctx := within(t, time.Hour)
		n := primary(t, c, 0)
		must(t, n.Set(ctx, []byte("old"), []byte("1")))
		abandon(t, n)
		_, err := n.AssignSlots(ctx, cluster.AllSlots(), kv.Adopt())
		must(t, err)
		w := startWatch(t, n, "", kv.Start)
		synctest.Wait()
		events, err := w.stop()
		var gap *kv.GapError
		if !errors.As(err, &gap) || len(events) != 0 {
			t.Fatalf("got %q, %v; want a GapError and no events", eventTexts(events), err)
		}
		now, resumed := startWatch(t, n, "", kv.Now), startWatch(t, n, "", gap.Resume)
		synctest.Wait()
		must(t, n.Set(ctx, []byte("new"), []byte("1")))
		for what, w := range map[string]*watcher{"Now": now, "Resume": resumed} {
			synctest.Wait()
			events, _ := w.stop()
			wantEvents(t, what, events, "new=1")
		}
	})
}

// joins makes a node, which may hold earlier data, a member of the first node's group. It lets no
// data reach the node.
func joins(t testing.TB, c *kvtest.Cluster, i int) *kv.Node {
	t.Helper()
	c.Network.Intercept(func(_, _ cluster.NodeID, p transport.Protocol, _ *transport.Frame) transport.Verdict {
		if p == "checkpoint" {
			return transport.Break
		}
		return transport.Pass
	})
	must(t, c.Node(i).Replicate(within(t, time.Minute), kvtest.ID(0), kv.Async()))
	c.WaitState(i, replica.Joining)
	return c.Node(i)
}

// A joining node holds data of another group, and none of its own group yet. Force does not promote
// it: that would delete the earlier data, and not recover the group's data.
func TestForceKeepsEarlierData(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 2, opts...)
		ctx := within(t, time.Hour)
		must(t, primary(t, c, 1).Set(ctx, []byte("old"), []byte("1")))
		abandon(t, c.Node(1))
		p := primary(t, c, 0)
		must(t, p.Set(ctx, []byte("new"), []byte("1")))
		n := joins(t, c, 1)
		view := c.Coordinator.View().Version
		_, err := n.Failover(ctx, kv.FailoverOptions{Force: true})
		var op *kv.OpError
		if !errors.As(err, &op) || !errors.Is(err, kv.ErrInvalid) || op.Hint == "" {
			t.Errorf("a forced failover: %v, want ErrInvalid with a hint", err)
		}
		if now := c.Coordinator.View().Version; now != view {
			t.Errorf("view %d was %d: something was proposed", now, view)
		}
		if v, err := n.Get(ctx, []byte("old"), kv.EarlierData()); string(v) != "1" {
			t.Errorf("earlier data: %q, %v", v, err)
		}
		if v, err := n.Get(ctx, []byte("new")); string(v) != "1" {
			t.Errorf("the group's data: %q, %v", v, err)
		}
		c.Network.Intercept(nil) // now the node can sync
		c.WaitState(1, replica.Following)
		same(t, p, n)
	})
}

// A joining node that holds no data can be promoted by Force. Its log may still have records of
// another group. They do not become part of the new group's log.
func TestForcedMemberBeginsItsLog(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 2, opts...)
		ctx := within(t, time.Hour)
		old := primary(t, c, 1)
		for i := range 5 {
			must(t, old.Set(ctx, key("old", i), []byte("1")))
			must(t, old.Delete(ctx, key("old", i)))
		}
		abandon(t, old)
		must(t, primary(t, c, 0).Set(ctx, []byte("new"), []byte("1")))
		n := joins(t, c, 1)
		res, err := n.Failover(ctx, kv.FailoverOptions{Force: true})
		if err != nil || !res.Lost {
			t.Fatalf("a forced failover: %+v, %v; want success, with Lost set", res, err)
		}
		c.Network.Intercept(nil)
		must(t, n.Set(ctx, []byte("after"), []byte("1"), kv.AckLocal()))
		c.WaitState(0, replica.Following)
		inStep(t, n, c.Node(0)) // the write waited for no replica
		same(t, n, c.Node(0))
		w := startWatch(t, n, "", kv.Start)
		synctest.Wait()
		events, _ := w.stop()
		wantEvents(t, "Start", events, "after=1")
	})
}

// A replica leaves its group before the owner's last writes. When it is assigned the slots later,
// they do not begin with its outdated copy. A replica that left with everything keeps its data.
func TestOutdatedCopyIsNotAdopted(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 3, opts...)
		ctx, a, b := within(t, time.Hour), []byte("{a}"), []byte("{b}")
		ofA := cluster.Slots(cluster.KeySlot(a), cluster.KeySlot(a))
		rest := cluster.AllSlots().Minus(ofA)
		p := primary(t, c, 0)
		write := func(value string) {
			must(t, p.Set(ctx, a, []byte(value)))
			must(t, p.Set(ctx, b, []byte(value)))
		}
		write("1")
		early, late := follow(t, c, 1, 0), follow(t, c, 2, 0)
		must(t, early.Detach(ctx))
		write("2")
		must(t, late.Detach(ctx))
		must(t, p.ReleaseSlots(ctx, cluster.AllSlots()))
		adopted, err := early.AssignSlots(ctx, ofA)
		if err != nil || !adopted.Slots.IsEmpty() {
			t.Errorf("the replica that left early adopted %+v, %v; want nothing", adopted, err)
		}
		if adopted, err = late.AssignSlots(ctx, rest); err != nil || !adopted.Slots.Equal(rest) {
			t.Errorf("the replica that left late adopted %+v, %v; want everything", adopted, err)
		}
		if v, err := late.Get(ctx, a); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("an outdated value: %q, %v", v, err)
		}
		if v, err := early.Get(ctx, b); string(v) != "2" {
			t.Errorf("the last value: %q, %v", v, err)
		}
	})
}

// Before newly assigned slots begin, the group removes the data that it finds in them. A watch
// shows such a deletion only if the group itself had the key, when it owned the slots before: a
// consumer that keeps a copy must then drop the key.
func TestWatchShowsNoDeletionOfWhatNobodyHad(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 2, opts...)
		ctx, a, b := within(t, time.Hour), []byte("{a}"), []byte("{b}")
		ofA := cluster.Slots(cluster.KeySlot(a), cluster.KeySlot(a))
		ofB := cluster.Slots(cluster.KeySlot(b), cluster.KeySlot(b))
		n, other := primary(t, c, 0), c.Node(1)
		must(t, n.Set(ctx, a, []byte("of a former group")))
		abandon(t, n)
		primary(t, c, 1)
		must(t, other.Set(ctx, a, []byte("later")))
		abandon(t, other)

		_, err := n.AssignSlots(ctx, ofB)
		must(t, err)
		w := startWatch(t, n, "", kv.Start)
		_, err = n.AssignSlots(ctx, ofA)
		must(t, err)
		must(t, n.Set(ctx, a, []byte("1")))
		must(t, n.ReleaseSlots(ctx, ofA))
		_, err = other.AssignSlots(ctx, ofA)
		must(t, err)
		must(t, other.Set(ctx, a, []byte("2")))
		must(t, other.ReleaseSlots(ctx, ofA))
		_, err = n.AssignSlots(ctx, ofA)
		must(t, err)
		synctest.Wait()
		events, _ := w.stop()
		wantEvents(t, "slots that come, go and come back", events, "{a}=1", "{a} gone")
	})
}
