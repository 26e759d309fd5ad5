//go:build heavy

package apitest

import (
	"context"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func TestExpirePersistTouch(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k := []byte("k")
		touch := func(d time.Duration, want time.Time) {
			t.Helper()
			got, err := n.Touch(ctx, k, d)
			must(t, err)
			stored, err := n.Lookup(ctx, k)
			must(t, err)
			if string(got.Value) != "v" || got.Version != stored.Version ||
				!got.ExpiresAt.Equal(want) || !stored.ExpiresAt.Equal(want) {
				t.Fatalf("got %+v, stored is %+v; want it to expire at %v", got, stored, want)
			}
		}
		in := func(d time.Duration) time.Time { return time.Now().Add(d).Truncate(time.Millisecond) }
		wantRefusal(t, n.Expire(ctx, k, time.Second), kv.ErrNotFound)
		wantRefusal(t, n.Persist(ctx, k), kv.ErrNotFound)
		must(t, n.Set(ctx, k, []byte("v")))
		must(t, n.Expire(ctx, k, 10*time.Second))
		touch(time.Second, in(10*time.Second))
		time.Sleep(time.Second)
		touch(10*time.Second, in(9*time.Second))
		time.Sleep(time.Millisecond)
		touch(10*time.Second, in(10*time.Second))
		wantRefusal(t, n.Persist(ctx, k, kv.IfAbsent()), kv.ErrConflict)
		must(t, n.Persist(ctx, k))
		touch(time.Second, time.Time{})
		must(t, n.Expire(ctx, k, -1))
		time.Sleep(time.Millisecond)
		wantRefusal(t, errorOf(n.Touch(ctx, k, time.Second)), kv.ErrNotFound)
	})
}

// Touch gets through although the key changes all the time.
func TestTouchOfABusyKey(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, k := kvtest.NewGroup(t, 2), []byte("k")
		c.Network.Delay("n1", "n2", 5*time.Millisecond)
		wantSum(t, c.Node(0), "k", 1, 1, kv.TTL(time.Minute))
		ctx := within(t, time.Second)
		var wg sync.WaitGroup
		wg.Go(func() {
			for ctx.Err() == nil {
				_, _ = c.Node(0).Add(ctx, k, 1)
			}
		})
		it, err := c.Node(1).Touch(ctx, k, time.Hour)
		if wg.Wait(); err != nil || time.Until(it.ExpiresAt) < 59*time.Minute {
			t.Errorf("%+v, %v", it, err)
		}
	})
}
