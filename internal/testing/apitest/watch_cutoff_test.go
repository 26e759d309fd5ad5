//go:build heavy

package apitest

import (
	"context"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

func TestCutOffWatchIsNotQuiet(t *testing.T) {
	// A primary that is cut off still has its own log, which must not count as contact.
	for name, node := range map[string]int{"primary": 0, "replica": 2} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) { cutOffWatches(t, node) })
		})
	}
}

func cutOffWatches(t *testing.T, node int) {
	c := kvtest.NewGroup(t, 3)
	n := c.Node(node)
	begin := func() []*listener { return listenInEachWay(t, n, kv.Progress(time.Second)) }
	all, plain := begin(), listen(t, n, "k", kv.Now, kv.AllGroups())
	// after waits, and checks how many reports of CutOff each watch has had, and what came last.
	after := func(d time.Duration, least, most int) {
		t.Helper()
		time.Sleep(d)
		for i, l := range all {
			events, err := l.take()
			must(t, err)
			cutOff := len(events) > 0 && events[len(events)-1].CutOff
			count := len(slices.DeleteFunc(events, func(e kv.Event) bool { return !e.CutOff }))
			if count < least || count > most || cutOff != (least > 0) {
				t.Errorf("watch %d: %d reports, and the last event has CutOff %v", i, count, cutOff)
			}
		}
	}
	after(20*time.Second, 0, 0)
	c.Network.Isolate(cluster.NodeID(kvtest.ID(node)))
	c.CutCoordinator(node, true)
	after(10*time.Second, 6, 10)
	all = append(all, begin()...)
	after(20*time.Second, 16, 21)
	c.Network.Heal()
	c.CutCoordinator(node, false)
	after(20*time.Second, 0, 10)
	after(20*time.Second, 0, 0)
	plain.has()
}

// The replica keeps its link, but to a primary that the other members have replaced.
func TestWatchIsCutOffTogetherWithItsPrimary(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 3)
		all := listenInEachWay(t, c.Node(1), kv.Progress(time.Second))
		time.Sleep(5 * time.Second)
		c.Network.Isolate("n3")
		c.CutCoordinator(0, true)
		c.CutCoordinator(1, true)
		time.Sleep(20 * time.Second)
		endWithCutOff(t, true, all...)
		c.Network.Heal()
		c.CutCoordinator(0, false)
		c.CutCoordinator(1, false)
		time.Sleep(20 * time.Second)
		endWithCutOff(t, false, all...)
	})
}

// The shared stream works, but a watch that is behind it cannot open one to catch up.
func TestWatchThatCannotCatchUpIsCutOff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var streams watchStreams
		c := kvtest.NewGroup(t, 2, streams.of(1))
		p, n := c.Node(0), c.Node(1)
		enact(t, p, "k=1")
		listen(t, n, "", kv.Now, kv.AllGroups())
		time.Sleep(time.Second)
		streams.down.Store(true)
		behind := listen(t, n, "k", kv.Start, kv.AllGroups(), kv.Progress(time.Second))
		time.Sleep(10 * time.Second)
		endWithCutOff(t, true, behind)
		streams.down.Store(false)
		time.Sleep(10 * time.Second)
		endWithCutOff(t, false, behind)
	})
}

// listenInEachWay watches "k" in the node's group, in all groups, and with Follow.
func listenInEachWay(t *testing.T, n *kv.Node, o kv.WatchOption) []*listener {
	return []*listener{
		listen(t, n, "k", kv.Now, o), listen(t, n, "k", kv.Now, o, kv.AllGroups()),
		listenTo(t, func(ctx context.Context) iter.Seq2[kv.Event, error] {
			return n.Follow(ctx, []byte("k"), o)
		}),
	}
}

// endWithCutOff checks that each watch has had new events, and what the last one says.
func endWithCutOff(t *testing.T, want bool, all ...*listener) {
	t.Helper()
	for i, l := range all {
		events, err := l.take()
		if err != nil || len(events) == 0 || events[len(events)-1].CutOff != want {
			t.Errorf("watch %d: %d events, error %v; want CutOff %v last", i, len(events), err,
				want)
		}
	}
}
