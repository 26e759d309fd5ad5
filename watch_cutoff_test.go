package kv_test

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
	n, every := c.Node(node), kv.Progress(time.Second)
	begin := func() []*listener {
		return []*listener{
			listen(t, n, "k", kv.Now, every), listen(t, n, "k", kv.Now, every, kv.AllGroups()),
			listenTo(t, func(ctx context.Context) iter.Seq2[kv.Event, error] {
				return n.Follow(ctx, []byte("k"), every)
			}),
		}
	}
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
