//go:build heavy

package kvcache_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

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
