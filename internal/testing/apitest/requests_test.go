//go:build heavy

package apitest

import (
	"context"
	"errors"
	"maps"
	"math"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// wantCounts compares a node's counts that are not 0, by "op" and by "op kind".
func wantCounts(t *testing.T, n *kv.Node, want map[string]uint64) {
	t.Helper()
	got := map[string]uint64{}
	for _, s := range n.Requests() {
		got[s.Op] = s.Count
		for kind, count := range s.Errors {
			got[s.Op+" "+kind] = count
		}
	}
	maps.DeleteFunc(got, func(_ string, count uint64) bool { return count == 0 })
	if !maps.Equal(got, want) {
		t.Errorf("%s counts %v, want %v", n.Status().ID, got, want)
	}
}

// callEach makes 5 reads, 8 writes and 3 scans.
func callEach(ctx context.Context, n *kv.Node) {
	key, one := []byte("k"), []byte("1")
	var b kv.Batch
	b.Set(key, one)
	n.Set(ctx, key, one)
	n.Write(ctx, &b)
	n.CompareAndSet(ctx, key, one, one)
	n.Add(ctx, key, 1)
	n.Update(ctx, key, func(_ kv.Item, b *kv.Batch) error { b.Set(key, one); return nil })
	n.Expire(ctx, key, time.Minute)
	n.Touch(ctx, key, time.Hour)
	n.Persist(ctx, key)
	n.Get(ctx, key)
	n.AppendGet(ctx, nil, key)
	n.Lookup(ctx, key)
	n.GetMany(ctx, [][]byte{key, one})
	for range n.Scan(ctx, key) {
	}
	n.Count(ctx, key)
	n.DeletePrefix(ctx, key)
	n.Delete(ctx, key)
}

func TestRequestsCountOnceWhereTheyAreCalled(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		p, r := c.Node(0), c.Node(1)
		callEach(t.Context(), p)
		wantCounts(t, p, nil)
		wantCounts(t, r, nil)
		callEach(t.Context(), p)
		callEach(t.Context(), r)
		once := map[string]uint64{"read": 5, "write": 8, "scan": 3}
		wantCounts(t, p, once)
		wantCounts(t, r, once)
		r.Close()
		callEach(t.Context(), r)
		wantCounts(t, r, map[string]uint64{"read": 10, "write": 16, "scan": 6,
			"read closed": 5, "write closed": 8, "scan closed": 3})
	})
}

func TestRequestsCountErrorsByKind(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		ctx, p, r, key := t.Context(), c.Node(0), c.Node(1), []byte("k")
		p.Requests()
		r.Requests()
		r.Get(ctx, key)
		r.Get(ctx, key, kv.LocalOnly())
		r.CompareAndSet(ctx, key, key, key)
		r.Set(ctx, nil, key)
		r.Set(ctx, key, key, kv.IfAbsent(), kv.IfExists())
		r.DeletePrefix(ctx, key, kv.Stale(time.Second))
		r.Update(ctx, key, func(kv.Item, *kv.Batch) error { return errors.New("the caller's") })
		wantCounts(t, r, map[string]uint64{"read": 2, "read not_found": 1, "read moved": 1,
			"write": 4, "write conflict": 1, "write invalid": 2, "scan": 1, "scan invalid": 1})

		c.Network.Stall("n1", "n2")
		soon := testcluster.Within(t, time.Millisecond)
		p.Set(soon, key, key)
		p.Set(soon, key, key)
		c.SetQuorum(false)
		c.WaitStatus(0, "fenced", func(s kv.Status) bool { return !s.CanRead })
		p.Get(ctx, key)
		wantCounts(t, p, map[string]uint64{"read": 1, "read fenced": 1,
			"write": 2, "write unconfirmed": 1, "write deadline": 1})
	})
}

func TestRequestsTimeTheWaitForReplicas(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		c.Network.Delay("n1", "n2", 30*time.Millisecond)
		p := c.Node(0)
		p.Requests()
		began := time.Now()
		for range 100 {
			testcluster.Must(t, p.Set(t.Context(), []byte("k"), nil))
			p.Get(t.Context(), []byte("k"))
		}
		reads, writes := p.Requests()[0], p.Requests()[1]
		if writes.Within[25*time.Millisecond] != 0 || writes.Within[100*time.Millisecond] != 100 ||
			writes.Ended != 100 || math.Abs(writes.Seconds-time.Since(began).Seconds()) > 1e-6 {
			t.Errorf("after %v: %+v", time.Since(began), writes)
		}
		if reads.Within[time.Microsecond] != 100 {
			t.Errorf("not all of the rare reads were timed: %+v", reads)
		}
	})
}

func TestRequestsCountExactlyUnderLoad(t *testing.T) {
	n := meteredNode(t, true)
	var readers sync.WaitGroup
	for range 16 {
		readers.Go(func() {
			for range 10_000 {
				n.Get(t.Context(), []byte("none"))
			}
		})
	}
	for range 5 {
		runtime.GC() // processors forget their stripes
		if s := n.Requests()[0]; s.Errors["not_found"] > s.Count {
			t.Errorf("more errors than requests: %+v", s)
		}
	}
	readers.Wait()
	wantCounts(t, n, map[string]uint64{"read": 160_000, "read not_found": 160_000})
}

func meteredNode(t testing.TB, counts bool) *kv.Node {
	n, err := kv.Open(t.Context(), kv.Options{})
	testcluster.Must(t, err)
	t.Cleanup(func() { n.Close() })
	if counts {
		n.Requests()
	}
	return n
}
