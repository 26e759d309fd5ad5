//go:build heavy

package apitest

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// tapAll watches all groups from the present position.
func tapAll(t *testing.T, n *kv.Node, prefix string, opts ...kv.WatchOption) *tap {
	t.Helper()
	at, err := n.Position(t.Context(), kv.AllGroups())
	must(t, err)
	return tapAllFrom(t, n, prefix, at, opts...)
}

func tapAllFrom(
	t *testing.T, n *kv.Node, prefix string, at kv.Position, opts ...kv.WatchOption,
) *tap {
	ctx := within(t, time.Minute)
	return newTap(t, n.Watch(ctx, []byte(prefix), at, append(opts, kv.AllGroups())...))
}

func (w *tap) gap() kv.Position {
	w.t.Helper()
	gap, _ := errors.AsType[*kv.GapError](w.ends(kv.ErrVersionGone))
	return gap.Resume
}

func TestPosition(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := newCluster(t, 2), within(t, time.Minute)
		p := primary(t, c, 0)
		for _, k := range []string{"first", "second"} {
			at, err := p.Position(ctx)
			must(t, err)
			enact(t, p, k+"=1")
			if newTap(t, p.Watch(ctx, nil, at, kv.KeysOnly())).want(k+"=").Value != nil {
				t.Error("a value with KeysOnly")
			}
		}
		one, _ := p.Position(ctx)
		all, _ := p.Position(ctx, kv.AllGroups())
		tapAllFrom(t, p, "", one).ends(kv.ErrInvalid)
		tapAllFrom(t, p, "", all+";").ends(kv.ErrInvalid)
		tapAllFrom(t, p, strings.Repeat("k", 40_000), all).ends(kv.ErrInvalid)
		newTap(t, p.Watch(ctx, nil, all)).ends(kv.ErrInvalid)
		newTap(t, p.Follow(ctx, make([]byte, 40_000))).ends(kv.ErrInvalid)
		newTap(t, p.Follow(ctx, nil, kv.Progress(1), kv.Progress(2))).ends(kv.ErrInvalid)
		fails := func(want error, n *kv.Node, opts ...kv.WatchOption) {
			t.Helper()
			if _, err := n.Position(ctx, opts...); !errors.Is(err, want) {
				t.Errorf("error %v, want %v", err, want)
			}
		}
		fails(kv.ErrInvalid, p, kv.KeysOnly())
		fails(kv.ErrInvalid, c.Node(1))
		c.Kill(0)
		fails(kv.ErrNoOwner, c.Node(1), kv.AllGroups())
		fails(kv.ErrClosed, p, kv.AllGroups())
		fails(kv.ErrClosed, p)
	})
}

func TestAllGroupsGoesOnFromEveryEvent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := watchedHalves(t, 3)
		n := c.Node(2)
		var b kv.Batch
		b.Set([]byte("b"), nil)
		b.Set([]byte("c"), []byte("1"), kv.TTL(time.Hour))
		_, err := n.Write(t.Context(), &b)
		must(t, err)
		enact(t, n, "a=1", "d=1", "-a")
		at, seen := kv.Start, map[string]kv.Event{}
		for i := range 5 {
			e, text := tapAllFrom(t, c.Node(1+i%2), "", at).take()
			at, seen[text] = e.Position(), e
		}
		it, err := n.Lookup(t.Context(), []byte("c"))
		must(t, err)
		if e := seen["c=1"]; len(seen) != 5 || seen["b="].Value == nil ||
			e.Version != it.Version || !e.ExpiresAt.Equal(it.ExpiresAt) {
			t.Errorf("events: %v", seen)
		}
		tapAllFrom(t, n, "", at).ends(context.DeadlineExceeded)
	})
}

func TestAllGroupsWhileGroupsComeAndGo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 3) // in memory, so that a restart ends a group
		n, ofB := c.Node(2), cluster.Slots(0, 4095)
		giveSlots(t, c, 0, cluster.Slots(0, 8191))
		w := tapAll(t, n, "")
		enact(t, n, "b=1")
		w.want("b=1")
		giveSlots(t, c, 1, cluster.Slots(8192, 16383))
		enact(t, n, "a=1")
		stored := w.want("a=1").Position()

		must(t, c.Node(0).ReleaseSlots(t.Context(), ofB))
		giveSlots(t, c, 1, ofB)
		w = tapAllFrom(t, n, "", w.gap())
		enact(t, n, "b=2")
		w.want("b=2")

		// Once the slots are back, only the other group's log tells that they were away.
		must(t, c.Node(1).ReleaseSlots(t.Context(), ofB))
		giveSlots(t, c, 0, ofB)
		for _, err := range n.Watch(within(t, time.Minute), nil, stored, kv.AllGroups()) {
			if err != nil && !errors.Is(err, kv.ErrVersionGone) {
				t.Errorf("error %v, want a gap", err)
			}
		}

		w = tapAll(t, n, "")
		c.Kill(1)
		c.Restart(1)
		w.gap()
	})
}

func TestAllGroupsAsksOnlyTheGroupOfATag(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := watchedHalves(t, 3)
		n := c.Node(2)
		c.Network.Partition("n3", "n2")
		w := tapAllFrom(t, n, "{b}", kv.Now, kv.Progress(time.Second))
		w.want("progress")
		enact(t, n, "{b}=1")
		at := w.want("{b}=1").Position()
		enact(t, n, "c=1")
		if w.want("progress").Position() == at {
			t.Error("the position has not moved")
		}
		c.Network.Heal()
		tapAllFrom(t, n, "", at).gap()
	})
}

func TestAllGroupsBehindTheLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := watchedHalves(t, 3, logOf(8<<10)).Node(2)
		w := tapAll(t, n, "")
		fill(t, n, "{a}", 50, 1000)
		w = tapAllFrom(t, n, "", w.gap())
		enact(t, n, "a=1")
		w.want("a=1")
	})
}

func TestAllGroupsOnBadLinks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := watchedHalves(t, 3)
		var spoil atomic.Int32
		c.Network.Intercept(func(_, _ cluster.NodeID, p transport.Protocol, f *transport.Frame) (
			pass transport.Verdict,
		) {
			if p == "watch" && bytes.Contains(f.Body, []byte("heavy")) {
				t.Error("a value travels with KeysOnly")
			}
			if p == "watch" && spoil.Add(-1) >= 0 {
				f.Body = f.Body[:len(f.Body)-1]
			}
			return pass
		})
		p, w := c.Node(0), tapAll(t, c.Node(2), "{b}", kv.KeysOnly())
		enact(t, p, "{b}1=heavy")
		w.want("{b}1=")
		spoil.Store(3) // a batch, then two requests
		enact(t, p, "{b}2=heavy")
		w.want("{b}2=")
		c.Network.Hang("n1", "n3")
		time.AfterFunc(20*time.Second, c.Network.Heal)
		enact(t, p, "{b}3=heavy")
		w.want("{b}3=")

		w = tapAll(t, c.Node(2), "{c}")
		c.Network.Rate("n1", "n3", 10_000)
		large := "{c}=" + strings.Repeat("x", 100_000) // takes longer than LinkTimeout
		enact(t, p, large)
		w.want(large)
	})
}

func FuzzPositionList(f *testing.F) {
	n, err := kv.Open(f.Context(), kv.Options{})
	must(f, err)
	f.Cleanup(func() { _ = n.Close() })
	must(f, n.Set(f.Context(), []byte("k"), nil))
	at, err := n.Position(f.Context(), kv.AllGroups())
	must(f, err)
	for _, s := range []kv.Position{at, at + "+2", "all.0", "all.1;::"} {
		f.Add(string(s))
	}
	f.Fuzz(func(t *testing.T, s string) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, err := range n.Watch(ctx, nil, kv.Position(s), kv.AllGroups()) {
			if !errors.Is(err, kv.ErrInvalid) && !errors.Is(err, context.Canceled) {
				t.Errorf("a watch from %q: %v", s, err)
			}
		}
	})
}
