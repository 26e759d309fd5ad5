//go:build heavy

package apitest

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// marksOf describes events up to the key that ends in "z". A deletion is "-", an expiry "-x", the
// end of a batch ";". It also returns the position after the first event.
func marksOf(t *testing.T, events iter.Seq2[kv.Event, error]) (text string, first kv.Position) {
	t.Helper()
	for e, err := range events {
		if must(t, err); text == "" {
			first = e.Position()
		}
		if e.Key != nil {
			text += string(e.Key[len(e.Key)-1:])
		}
		for i, set := range []bool{e.Deleted, e.Expired, e.EndsBatch, e.Complete} {
			if set {
				text += "-x;!"[i : i+1]
			}
		}
		if strings.HasSuffix(string(e.Key), "z") {
			break
		}
	}
	return text, first
}

func writeKeys(t *testing.T, n *kv.Node, keys ...string) {
	t.Helper()
	var b kv.Batch
	for _, k := range keys {
		b.Set([]byte(k), nil)
	}
	must(t, errorOf(n.Write(t.Context(), &b)))
}

// inEveryWatch calls f for the log of the primary and of the replica, and for their feeds.
func inEveryWatch(c *kvtest.Cluster, f func(n *kv.Node, opts ...kv.WatchOption)) {
	for i := range 2 {
		f(c.Node(i))
		f(c.Node(i), kv.AllGroups(), kv.KeysOnly())
	}
}

func TestEventEndsItsBatch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 2), within(t, time.Minute)
		// This watch keeps a relay of all keys, from which the others pick theirs.
		next, stop := iter.Pull2(c.Node(1).Watch(ctx, nil, kv.Start, kv.AllGroups()))
		defer stop()
		writeKeys(t, c.Node(0), "p/a", "other", "p/b", "p/c", "last")
		next()
		writeKeys(t, c.Node(0), "p/d", "other")
		must(t, errorOf(c.Node(1).Add(ctx, []byte("p/z"), 1))) // its receipt comes last
		inEveryWatch(c, func(n *kv.Node, opts ...kv.WatchOption) {
			all, at := marksOf(t, n.Watch(ctx, []byte("p/"), kv.Start, opts...))
			rest, _ := marksOf(t, n.Watch(ctx, []byte("p/"), at, opts...))
			if all != "abc;d;z;" || rest != all[1:] {
				t.Errorf("%d options: %q, and resumed %q", len(opts), all, rest)
			}
		})
	})
}

// Before Complete, the events of Follow have no position.
func TestFollowEndsBatches(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		writeKeys(t, n, "{p}a", "{p}b")
		got, _ := marksOf(t, func(yield func(kv.Event, error) bool) {
			for e, err := range n.Follow(ctx, []byte("{p}")) {
				if string(e.Key) == "{p}b" {
					writeKeys(t, n, "{p}c", "{p}d")
				} else if e.Complete {
					writeKeys(t, n, "{p}e", "{p}z")
				}
				if !yield(e, err) {
					return
				}
			}
		})
		if want := "a;b;cd;!ez;"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestEventTellsAnExpiry(t *testing.T) {
	const want = "abcdef;a-x;b-x;c-x;d-xe-;f-x;g;g-x;z;"
	for _, engine := range [][]kvtest.Option{nil, {kvtest.OnDisk()}} {
		bubble(t, func(t *testing.T) {
			var ahead atomic.Int64
			wall := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
			c := kvtest.NewGroup(t, 2, append(engine, kvtest.WithOptions(
				func(_ int, o *kv.Options) { testcluster.SetWall(o, wall) }))...)
			expireInEveryWay(t, c.Node(0), func() { ahead.Store(int64(time.Hour)) })
			inEveryWatch(c, func(n *kv.Node, opts ...kv.WatchOption) {
				got, _ := marksOf(t, n.Watch(within(t, time.Minute), nil, kv.Start, opts...))
				if got != want {
					t.Errorf("%d options: %q, want %q", len(opts), got, want)
				}
			})
		})
	}
}

// expireInEveryWay lets reads and writes find expired entries before the sweep does.
func expireInEveryWay(t *testing.T, n *kv.Node, passAnHour func()) {
	ctx := t.Context()
	var b kv.Batch
	for _, k := range "abcdef" {
		if k == 'e' {
			b.Set([]byte("e"), nil)
		} else {
			b.Set([]byte{byte(k)}, nil, kv.TTL(time.Minute))
		}
	}
	must(t, errorOf(n.Write(ctx, &b)))
	passAnHour()
	wantRefusal(t, errorOf(n.Get(ctx, []byte("a"))), kv.ErrNotFound)
	wantRefusal(t, n.Set(ctx, []byte("b"), nil, kv.IfExists()), kv.ErrConflict)
	wantRefusal(t, n.Persist(ctx, []byte("c")), kv.ErrNotFound)
	b.Reset()
	b.Require([]byte("d"), kv.Version{})
	b.Delete([]byte("e"))
	must(t, errors.Join(errorOf(n.Write(ctx, &b)), n.Delete(ctx, []byte("f")),
		n.Set(ctx, []byte("g"), nil, kv.TTL(time.Second))))
	time.Sleep(5 * time.Second)
	writeKeys(t, n, "z")
}
