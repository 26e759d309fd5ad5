package main

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/failover"
)

func Example() {
	main()
	// Output:
	// tea at a: 300
	// tea at b: 300
	// -- the primary is gone
	// tea at b: 350
}

// slowTable counts its queries, and its answers take a while.
type slowTable struct {
	table
	queries atomic.Int64
}

func (s *slowTable) Price(ctx context.Context, product string) (int, error) {
	s.queries.Add(1)
	defer time.Sleep(20 * time.Millisecond)
	return s.table.Price(ctx, product)
}

func open(t *testing.T, n *kv.Node, db Database) Prices {
	p, err := NewPrices(n, db)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { failover.Check(t, p.Close()) })
	return p
}

func TestCacheWithAKilledPrimary(t *testing.T) {
	failover.Test(t, 5, func(ctx context.Context, t *testing.T, g *failover.Group) {
		db := &slowTable{}
		a, b := open(t, g.A, db), open(t, g.B, db)
		want := func(p Prices, product string, cents int) {
			if got, err := p.Price(ctx, product); got != cents || err != nil {
				t.Errorf("%s costs %d, %v; want %d", product, got, err, cents)
			}
		}
		for _, product := range []string{"tea", "milk", "salt"} {
			failover.Check(t, a.SetPrice(ctx, product, 1))
		}
		want(a, "salt", 1)
		want(a, "tea", 1)
		want(b, "tea", 1)
		var loading sync.WaitGroup
		loading.Go(func() { want(b, "milk", 1) })
		time.Sleep(15 * time.Millisecond) // the old price of milk is on its way from the database
		left, leave := context.WithCancel(ctx)
		leave()
		g.KillDuring(loading.Wait,
			func() { failover.Check(t, a.SetPrice(left, "tea", 2)) },
			func() { failover.Check(t, a.SetPrice(ctx, "milk", 2)) },
		)
		g.Primary()
		want(a, "tea", 2)
		want(a, "milk", 2)
		time.Sleep(5 * time.Second) // MaxStale
		want(b, "tea", 2)
		want(b, "milk", 2)
		want(b, "salt", 1)
		if got := db.queries.Load(); got != 5 {
			t.Errorf("%d queries, want one for each of the 5 prices", got)
		}
	})
}
