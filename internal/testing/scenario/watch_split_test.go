//go:build heavy

package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// The keys b, c, d and a lie in the four quarters of the slots, in that order.

func delayLinks(c *kvtest.Cluster, d time.Duration) {
	for i := range c.Len() {
		for j := range i {
			c.Network.Delay(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(j)), d)
		}
	}
}

// halve gives the upper half of a primary's slots to replicas, of which the first one leads them.
func halve(t *testing.T, c *kvtest.Cluster, from int, to ...int) cluster.GroupID {
	t.Helper()
	g, _ := c.Node(from).View().GroupOf(cluster.NodeID(kvtest.ID(from)))
	slots, ids := slices.Collect(g.Slots.All()), []string{}
	for _, i := range to {
		ids = append(ids, kvtest.ID(i))
	}
	id, err := c.Node(from).Split(within(t, time.Minute),
		cluster.Slots(slots[len(slots)/2], slots[len(slots)-1]), ids)
	must(t, err)
	allInSync(t, c, to[0])
	for _, i := range to[1:] { // one that was further ahead may have won
		if c.Node(i).Status().Role == replica.RolePrimary {
			must(t, healing(func() error { return c.Node(i).HandOver(t.Context(), ids[0]) }))
			c.WaitState(to[0], replica.Primary)
			allInSync(t, c, to[0])
		}
	}
	return id
}

// allInSync waits until all members of a node's group are in sync, and all nodes know.
func allInSync(t *testing.T, c *kvtest.Cluster, i int) {
	t.Helper()
	c.WaitStatus(i, "a group in sync", func(kv.Status) bool {
		g, _ := c.Coordinator.View().GroupOf(cluster.NodeID(kvtest.ID(i)))
		return !g.Primary.IsZero() && g.Transition.Kind == cluster.NoTransition &&
			len(g.InSync()) == len(g.Members)
	})
	settle(t, c)
}

// toHalve returns a cluster of n nodes, of which the first ones are a group that node 0 leads.
func toHalve(t *testing.T, n, members int, opts ...kvtest.Option) *kvtest.Cluster {
	c := newCluster(t, n, opts...)
	primary(t, c, 0)
	for i := 1; i < members; i++ {
		follow(t, c, i, 0)
	}
	settle(t, c)
	return c
}

// setEach writes pairs of the form key=value, one after the other.
func setEach(t *testing.T, n *kv.Node, pairs string) {
	t.Helper()
	for pair := range strings.FieldsSeq(pairs) {
		k, v, _ := strings.Cut(pair, "=")
		must(t, n.Set(t.Context(), []byte(k), []byte(v)))
	}
}

// yielded returns what a watch has to tell at present.
func yielded(
	t *testing.T, n *kv.Node, prefix string, from kv.Position, opts ...kv.WatchOption,
) ([]kv.Event, error) {
	w := startWatch(t, n, prefix, from, opts...)
	time.Sleep(200 * time.Millisecond)
	return w.stop()
}

// wantPerKey compares events without regard to the order of different keys.
func wantPerKey(t *testing.T, what string, got []kv.Event, want string) {
	t.Helper()
	wantEvents(t, what, slices.SortedStableFunc(slices.Values(got),
		func(a, b kv.Event) int { return slices.Compare(a.Key, b.Key) }), strings.Fields(want)...)
}

func TestEveryPositionOutlastsSplits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 6, 5)
		out, all := c.Node(5), kv.AllGroups()
		live := startWatch(t, out, "", kv.Start, all)
		var b kv.Batch
		for _, k := range []string{"a", "b", "d"} {
			b.Set([]byte(k), []byte("1"))
		}
		_, err := out.Write(t.Context(), &b)
		must(t, err)
		halve(t, c, 0, 2, 3, 4)
		halve(t, c, 2, 3, 4) // before the group has written anything
		if _, err := out.Write(t.Context(), &b); !errors.Is(err, kv.ErrCrossGroup) {
			t.Errorf("a batch over all parts: %v", err)
		}
		middle, err := out.Position(t.Context(), all)
		must(t, err)
		setEach(t, out, "a=2 b=2 c=2 d=2")
		halve(t, c, 0, 1)
		c.Kill(3)
		_, err = c.Node(4).Failover(within(t, time.Minute), kv.FailoverOptions{})
		must(t, err)
		setEach(t, out, "a=3 c=3")
		time.Sleep(3 * time.Second)

		const want = "a=1 a=2 a=3 b=1 b=2 c=2 c=3 d=1 d=2"
		late, _ := yielded(t, out, "", kv.Start, all)
		for _, events := range [][]kv.Event{live.seen(), late} {
			wantPerKey(t, "from the start", events, want)
			for i, e := range events {
				rest, err := yielded(t, c.Node(i%3), "", e.Position(), all)
				wantPerKey(t, fmt.Sprint(e.Position(), " until ", err),
					slices.Concat(events[:i+1], rest), want)
			}
		}
		got, _ := yielded(t, out, "", middle, all)
		wantPerKey(t, "from the middle", got, "a=2 a=3 b=2 c=2 c=3 d=2")
	})
}

func TestWatchOfOneGroupIsToldOfASplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 2, 2)
		p, r := c.Node(0), c.Node(1)
		setEach(t, p, "{a}=1 {b}=1")
		id := halve(t, c, 0, 1)
		var copied []kv.Event
		for e, err := range p.Follow(within(t, time.Minute), nil) {
			if must(t, err); e.Complete {
				break
			}
			copied = append(copied, e)
		}
		wantPerKey(t, "a copy of inherited entries", copied[1:], "{a}=1 {b}=1")
		got, err := yielded(t, p, "", kv.Start)
		wantEvents(t, "up to the split", got, "{a}=1", "{b}=1")
		told, ok := errors.AsType[*kv.SplitError](err)
		if !ok || told.Group != id || told.Slots.Len() != 8192 ||
			!errors.Is(err, kv.ErrCrossGroup) {
			t.Fatal(err)
		}
		setEach(t, p, "{a}=2 {b}=2")
		check := func(want string, n *kv.Node, prefix string, at kv.Position, o ...kv.WatchOption) {
			t.Helper()
			got, err := yielded(t, n, prefix, at, o...)
			wantPerKey(t, fmt.Sprint("until ", err), got, want)
		}
		check("{b}=2", p, "", told.Resume)
		check("{a}=2", r, "", told.There)
		check("{a}=1 {a}=2", r, "", kv.Start)
		check("{b}=1 {b}=2", p, "{b}", kv.Start)
		check("{a}=1 {a}=2", p, "{a}", kv.Start, kv.AllGroups())
		check("{b}=1 {b}=2", r, "{b}", kv.Start, kv.AllGroups())

		must(t, r.ReleaseSlots(t.Context(), told.Slots))
		settle(t, c)
		_, err = p.AssignSlots(t.Context(), told.Slots)
		must(t, err)
		if got, err := yielded(t, p, "", told.Resume); len(got) != 1 ||
			!errors.Is(err, kv.ErrVersionGone) {
			t.Errorf("slots that come back empty: %q, %v", eventTexts(got), err)
		}
	})
}

func TestWatchReadsTheLogOfAnOlderMember(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 2, 1)
		p := c.Node(0)
		setEach(t, p, "a=1 a=2")
		r := follow(t, c, 1, 0)
		must(t, p.HandOver(t.Context(), kvtest.ID(1)))
		inSync(t, c, 0)
		setEach(t, p, "a=3")
		if _, err := yielded(t, r, "", kv.Start); !errors.Is(err, kv.ErrVersionGone) {
			t.Fatalf("the log of the new primary: %v", err)
		}
		got, _ := yielded(t, r, "", kv.Start, kv.AllGroups())
		wantEvents(t, "after the move", got, "a=1", "a=2", "a=3")
		must(t, p.Detach(t.Context()))
		if _, err := yielded(t, r, "", kv.Start, kv.AllGroups()); !errors.Is(err,
			kv.ErrVersionGone) {
			t.Errorf("when no member has the log: %v", err)
		}
	})
}

// The old group loses a change that the new one has. No log that the watch reads would tell it.
func TestForcedFailoverBehindASplitIsAGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 3, 3)
		setEach(t, c.Node(0), "a=1")
		at, err := c.Node(0).Position(t.Context(), kv.AllGroups())
		must(t, err)
		c.Network.Cut(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)))
		c.Network.Partition(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)))
		setEach(t, c.Node(0), "a=2")
		halve(t, c, 0, 2)
		c.Kill(0)
		_, err = c.Node(1).Failover(within(t, time.Minute), kv.FailoverOptions{Force: true})
		must(t, err)
		setEach(t, c.Node(1), "b=1")
		_, err = yielded(t, c.Node(2), "", at, kv.AllGroups())
		gap, ok := errors.AsType[*kv.GapError](err)
		if !ok || !strings.Contains(gap.Why, "before a split") {
			t.Fatal(err)
		}
		setEach(t, c.Node(1), "a=3 b=3")
		got, _ := yielded(t, c.Node(2), "", gap.Resume, kv.AllGroups())
		wantPerKey(t, "after the gap", got, "a=3 b=3")
	})
}

// markedAsHosts makes each node take itself for that of a host.
func markedAsHosts() kvtest.Option {
	return kvtest.WithOptions(func(_ int, o *kv.Options) {
		testcluster.Hooks(o).Hosted = true
	})
}

func TestWatchOnAHostCoversTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 3, 2, markedAsHosts())
		var v kv.Version
		must(t, c.Node(0).Set(t.Context(), []byte("a"), []byte("0"), kv.WriteVersion(&v)))
		at, err := c.Node(2).Position(t.Context())
		must(t, err)
		setEach(t, c.Node(0), "a=1 b=1")
		halve(t, c, 0, 1)
		setEach(t, c.Node(0), "a=2 b=2")
		for i := range c.Len() {
			for _, from := range []kv.Position{at, kv.Position(v.String())} {
				got, err := yielded(t, c.Node(i), "", from)
				wantPerKey(t, fmt.Sprint(from, " until ", err), got, "a=1 a=2 b=1 b=2")
			}
		}
	})
}

func TestScanGoesOnThroughASplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 3, 3)
		p := c.Node(0)
		fill(t, p, "k", 1500, 1)
		keys := func(atFirst func(), opts ...kv.ScanOption) (all []string) {
			for it, err := range p.Scan(t.Context(), nil, opts...) {
				if must(t, err); all == nil {
					atFirst()
				}
				all = append(all, string(it.Key))
			}
			return all
		}
		want := keys(func() { halve(t, c, 0, 1) })
		back := keys(func() { halve(t, c, 0, 2) }, kv.Reverse())
		slices.Reverse(back)
		rest := keys(func() {}, kv.After([]byte(want[99])))
		if len(want) != 1500 || !slices.Equal(back, want) || !slices.Equal(rest, want[100:]) {
			t.Errorf("%d keys, %d backwards, %d after the first 100",
				len(want), len(back), len(rest))
		}
		const oneWay = 10 * time.Millisecond
		delayLinks(c, oneWay)
		began := time.Now()
		if n, err := p.Count(t.Context(), nil); n != 1500 || time.Since(began) >= 4*oneWay {
			t.Errorf("counted %d in %v, want one round trip: %v", n, time.Since(began), err)
		}
		c.Kill(1)
		if n, err := p.Count(within(t, time.Second), nil); err == nil {
			t.Errorf("counted %d without a group", n)
		}
	})
}
