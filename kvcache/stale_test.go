//go:build heavy

package kvcache_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// withOldValue returns the caches of two nodes. Their key "k" holds 1, and its TTL has just ended.
func withOldValue(t *testing.T, o options) (g *kvtest.Cluster, a, b *cache) {
	g = kvtest.NewGroup(t, 2)
	o.Near, o.MaxStale = 9, time.Hour
	a, b = open(t, g.Node(0), o), open(t, g.Node(1), o)
	wantValue(t, a, "k", gives(1), 1)
	wantValue(t, b, "k", gives(9), 1)
	time.Sleep(time.Minute)
	return g, a, b
}

func TestStaleWhileRevalidate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, a, b := withOldValue(t, options{StaleWhileRevalidate: 30 * time.Second})
		var loads atomic.Int32
		load := func(ctx context.Context) (int, error) {
			return slowly(time.Second, 1+int(loads.Add(1)))(ctx)
		}
		for _, c := range []*cache{a, b, a, b} {
			if d := took(func() { wantValue(t, c, "k", load, 1) }); d > 0 {
				t.Errorf("Get has waited for %v", d)
			}
			time.Sleep(100 * time.Millisecond)
		}
		wantValue(t, open(t, g.Node(1), options{}), "k", load, 2) // it allows no old value
		wantValue(t, a, "k", load, 2)
		wantValue(t, b, "k", load, 2)

		time.Sleep(time.Minute)
		wantValue(t, a, "k", fails(errPlanned), 2)
		synctest.Wait()
		wantValue(t, b, "k", fails(errPlanned), 2)
		time.Sleep(30 * time.Second)
		wantError(t, a, "k", fails(errPlanned), errPlanned)
	})
}

func TestStaleIfError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, a, b := withOldValue(t, options{StaleIfError: time.Minute})
		wantValue(t, a, "k", fails(errPlanned), 1)
		hangs := slowly(20*time.Second, 9)
		wait := meanwhile(func() { wantValue(t, a, "k", hangs, 1) })
		wantValue(t, b, "k", hangs, 1)
		wait()
		wantValue(t, b, "k", gives(2), 2) // a load that works is waited for

		time.Sleep(2*time.Minute - time.Second)
		wantValue(t, a, "k", fails(errPlanned), 2)
		time.Sleep(time.Second)
		wantError(t, a, "k", fails(errPlanned), errPlanned)
	})
}

func TestNotFoundRemovesTheOldValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, a, b := withOldValue(t, options{StaleIfError: time.Hour})
		wantError(t, a, "k", fails(kv.ErrNotFound), kv.ErrNotFound)
		wantError(t, b, "k", fails(errPlanned), errPlanned)
	})
}

func TestOldValueOutlastsItsLoader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, a, b := withOldValue(t, options{StaleWhileRevalidate: time.Hour})
		wantValue(t, b, "k", slowly(time.Second, 9), 1)
		g.Kill(1)
		time.Sleep(11 * time.Second)
		wantValue(t, a, "k", slowly(time.Second, 2), 1)
		time.Sleep(2 * time.Second)
		wantValue(t, a, "k", gives(3), 2)
	})
}

// The load under way succeeds or fails after the Delete. Neither brings anything back.
func TestDeleteRemovesTheOldValue(t *testing.T) {
	for _, failure := range []error{nil, errPlanned} {
		bubble(t, func(t *testing.T) {
			_, a, b := withOldValue(t,
				options{StaleWhileRevalidate: time.Hour, StaleIfError: time.Hour})
			wantValue(t, a, "k", func(context.Context) (int, error) {
				time.Sleep(time.Second)
				return 1, failure
			}, 1)
			must(t, b.Delete(t.Context(), "k"))
			for range 2 {
				wantError(t, a, "k", fails(errPlanned), errPlanned)
				wantError(t, b, "k", fails(errPlanned), errPlanned)
				time.Sleep(2 * time.Second)
			}
		})
	}
	bubble(t, func(t *testing.T) {
		_, a, b := withOldValue(t, options{StaleIfError: time.Hour})
		wantError(t, a, "k", func(ctx context.Context) (int, error) {
			if err := b.Delete(ctx, "k"); err != nil {
				return 0, err
			}
			return 0, errPlanned
		}, errPlanned)
	})
}
