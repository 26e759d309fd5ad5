//go:build heavy

package kvcache_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// twoGroups has the primaries 0 and 1, their replicas 2 and 3, and node 4 in no group.
func twoGroups(t *testing.T, opts ...kvtest.Option) *kvtest.Cluster {
	g := kvtest.NewCluster(t, 5,
		append(opts, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))...)
	for i, slots := range []cluster.SlotSet{cluster.Slots(0, 8191), cluster.Slots(8192, 16383)} {
		_, err := g.Node(i).AssignSlots(t.Context(), slots)
		must(t, err)
		testcluster.Follow(t, g, i+2, i)
	}
	testcluster.Settle(t, g)
	return g
}

func TestDeletesAreHeardFromAllGroups(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := twoGroups(t)
		a := open(t, g.Node(2), options{})
		b := open(t, g.Node(4), options{Near: 9, MaxStale: time.Hour})
		for round := range 3 {
			wantValue(t, b, "{a}", gives(round), round)
			wantValue(t, b, "{b}", gives(round), round)
			if round < 2 {
				g.Kill(round)
			}
			must(t, a.Delete(t.Context(), "{a}", "{b}"))
			time.Sleep(time.Second)
		}
	})
}

func TestGapDropsNearEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := twoGroups(t, kvtest.WithOptions(func(_ int, o *kv.Options) { o.LogBytes = 8 << 10 }))
		a := open(t, g.Node(0), options{})
		b := open(t, g.Node(4), options{Near: 9, MaxStale: time.Hour})
		wantValue(t, b, "{b}", gives(1), 1)
		g.Network.Isolate("n5")
		time.Sleep(10 * time.Second)
		must(t, a.Delete(t.Context(), "{b}"))
		testcluster.Fill(t, g.Node(0), "{b}", 50, 1000)
		wantValue(t, b, "{b}", gives(2), 1)
		g.Network.Heal()
		time.Sleep(10 * time.Second)
		for v := 2; v < 4; v++ {
			wantValue(t, b, "{b}", gives(v), v)
			must(t, a.Delete(t.Context(), "{b}"))
			synctest.Wait()
		}
	})
}

func TestCutOffFromOneGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := twoGroups(t)
		a, b := open(t, g.Node(0), options{}), open(t, g.Node(4), options{Near: 9})
		wantValue(t, b, "{b}", gives(1), 1)
		g.Network.Hang("n1", "n5")
		must(t, a.Delete(t.Context(), "{b}"))
		for i := range 5 { // news of the other group prolong nothing
			wantValue(t, b, "{b}", gives(2), 1)
			wantValue(t, a, fmt.Sprint("{a}", i), gives(1), 1)
			time.Sleep(time.Second)
		}
		wantValue(t, b, "{b}", gives(2), 2)
		wantValue(t, b, "{b}", gives(3), 2)
		if b.Delete(within(t, time.Second), "{b}") == nil {
			t.Error("Delete without the store has succeeded")
		}
		wantValue(t, b, "{b}", gives(3), 3)
	})
}

func TestLoaderDies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := kvtest.NewGroup(t, 3)
		a, b := open(t, g.Node(0), options{}), open(t, g.Node(2), options{Near: 9})
		began := time.Now()
		defer meanwhile(func() { wantValue(t, a, "k", slowly(time.Second, 1), 1) })()
		g.Kill(0)
		g.Primary()
		wantValue(t, b, "k", gives(2), 2)
		if d := time.Since(began); d.Round(time.Second) != 10*time.Second {
			t.Errorf("the next load came after %v, want LoadTimeout", d)
		}
	})
}

func TestAnswerToAMarkIsLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := kvtest.NewCluster(t, 2)
		p := testcluster.Primary(t, g, 0)
		c, began := open(t, g.Node(1), options{}), time.Now()
		var answers atomic.Int32
		g.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol, f *transport.Frame) (
			pass transport.Verdict,
		) {
			if from == "n1" && p == "request" && answers.Add(1) == 2 {
				f.Head = nil
			}
			return pass
		})
		wantValue(t, c, "k", gives(1), 1)
		wantValue(t, open(t, p, options{}), "k", gives(2), 1)
		if time.Since(began) > time.Second {
			t.Error("the loader has waited for its own mark")
		}
	})
}

func TestMoreThanTheStoreHolds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		small := kvtest.WithOptions(func(_ int, o *kv.Options) { o.MaxMemory = 16 << 20 })
		n := kvtest.NewGroup(t, 1, small).Node(0)
		c := open(t, n, options{
			Encode: func(v int) ([]byte, error) { return bytes.Repeat([]byte{1}, v), nil },
			Decode: func(b []byte) (int, error) { return len(b), nil }})
		wantValue(t, c, "huge", gives(17<<20), 17<<20)
		for i := range 300 {
			time.Sleep(10 * time.Millisecond)
			wantValue(t, c, fmt.Sprint(i), gives(100_000), 100_000)
		}
		time.Sleep(time.Second)
		wantValue(t, c, "last", gives(100_000), 100_000)
		wantValue(t, c, "last", gives(1), 100_000) // older ones have made room
	})
}

// A source counts upwards, and each change is followed by Delete, while both primaries are killed.
func TestNothingOlderThanADelete(t *testing.T) {
	testkit.Slow(t)
	t.Run("fresh values", func(t *testing.T) { testNothingOlder(t, options{}) })
	t.Run("old values", func(t *testing.T) {
		testNothingOlder(t, options{TTL: 20 * time.Millisecond, StaleWhileRevalidate: time.Minute})
	})
}

func testNothingOlder(t *testing.T, o options) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	bubble(t, func(t *testing.T) {
		g, keys := twoGroups(t), []string{"{a}", "{b}"}
		const maxStale = 300 * time.Millisecond
		var mu sync.Mutex
		var source [2]int
		var floor [3][2]int // by cache and key: the oldest value that Get may return
		locked := func(f func()) { mu.Lock(); defer mu.Unlock(); f() }
		var caches []*cache
		for i := range floor {
			o.Near, o.MaxStale = i, maxStale
			caches = append(caches, open(t, g.Node(2+i), o))
		}
		change := func(i, k int) {
			var v int
			locked(func() { source[k]++; v = source[k] })
			if caches[i].Delete(t.Context(), keys[k]) != nil {
				return
			}
			raise := func(i int) { locked(func() { floor[i][k] = max(floor[i][k], v) }) }
			raise(i)
			time.AfterFunc(maxStale+1, func() { raise(0); raise(1); raise(2) })
		}
		read := func(i, k int, takes time.Duration) {
			var least int
			locked(func() { least = floor[i][k] })
			v, err := caches[i].Get(t.Context(), keys[k], func(context.Context) (v int, _ error) {
				locked(func() { v = source[k] })
				time.Sleep(takes)
				return v, nil
			})
			if v < least || err != nil {
				t.Errorf("cache %d has %d, %v; want at least %d", i, v, err, least)
			}
		}
		var wg sync.WaitGroup
		rnd := rand.New(rand.NewPCG(seed, 0))
		g.Network.Delay("n1", "n5", 3*time.Millisecond)
		for step := range 1500 {
			i, k, takes := rnd.IntN(3), rnd.IntN(2), time.Millisecond<<rnd.IntN(11)
			if rnd.IntN(15) == 0 {
				wg.Go(func() { change(i, k) })
			}
			wg.Go(func() { read(i, k, takes) })
			if step == 400 || step == 900 {
				g.Kill(step / 500)
			}
			time.Sleep(time.Duration(rnd.IntN(3)) * 10 * time.Millisecond)
		}
		wg.Wait()
	})
}

// A primary with a full disk shows what has expired: a value, or the mark of an abandoned load.
func TestExpiredEntriesOnAFullDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 40)
		n := kvtest.NewGroup(t, 1, kvtest.OnDisk(), kvtest.WithOptions(func(_ int, o *kv.Options) {
			testcluster.SetFree(o, func() (int64, error) { return free.Load(), nil })
		})).Node(0)
		c := open(t, n, options{})
		wantValue(t, c, "value", gives(1), 1)
		wait := meanwhile(func() { _, _ = c.Get(t.Context(), "mark", slowly(5*time.Second, 1)) })
		free.Store(50 << 20)
		wait()
		time.Sleep(2 * time.Minute)
		wantValue(t, c, "value", gives(2), 2)
		wantValue(t, c, "mark", gives(2), 2)
	})
}
