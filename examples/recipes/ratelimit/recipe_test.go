package main

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/failover"
)

func Example() {
	main()
	// Output:
	// ada at a: true
	// ada at b: true
	// -- the primary is gone
	// ada at a: true
	// ada at b: false
	// bob at b: true
}

func TestLimitWithAKilledPrimary(t *testing.T) {
	failover.Test(t, 5, func(ctx context.Context, t *testing.T, g *failover.Group) {
		const limit, window = 10, 6 * time.Second
		var allowed atomic.Int64
		burst := func(n *kv.Node) {
			for range limit + 1 {
				ok, err := Limiter{n, limit, window}.Allow(ctx, "ada")
				if failover.Check(t, err); ok {
					allowed.Add(1)
				}
			}
		}
		g.KillDuring(func() { burst(g.A) }, func() { burst(g.B) })
		for _, want := range []int64{limit, 2 * limit} { // within the window, then in the next
			time.Sleep(window / 2)
			if burst(g.A); allowed.Load() != want {
				t.Errorf("%d requests were allowed, want %d", allowed.Load(), want)
			}
		}
		if ok, err := (Limiter{g.Node(0), limit, window}).Allow(ctx, "bob"); ok || err == nil {
			t.Errorf("at the dead node: %v, %v", ok, err)
		}
	})
}
