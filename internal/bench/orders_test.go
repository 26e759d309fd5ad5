package main

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/bench/orders"
	"github.com/hessonite/kv/kvtest"
)

// In virtual time, work takes nothing, so only round trips of 1 ms and flushes of half that limit
// the rate. If each change of a busy record waited for the last one's commit, the rates would be
// about 870 and 5,500 calls a second.
func TestOrdersInVirtualTime(t *testing.T) {
	for warehouses, least := range map[int]float64{1: 2500, 8: 9000} {
		kvtest.Bubble(t, func(t *testing.T) {
			rate := ordersInVirtualTime(t, orders.Size{Warehouses: warehouses, Items: 2000})
			if t.Logf("%d warehouses: %.0f calls a second", warehouses, rate); rate < least {
				t.Errorf("want %.0f", least)
			}
		})
	}
}

func ordersInVirtualTime(t *testing.T, size orders.Size) (rate float64) {
	const callers, length = 32, time.Second
	c, ctx := kvtest.NewHosts(t, 3), t.Context()
	c.Settle()
	var stores []*kvOrders // the first is on the primary's host
	for i := range c.Len() {
		s, err := openOrders(ctx, nil, c.Node((c.Primary([]byte("any"))+i)%c.Len()))
		if err != nil {
			t.Fatal(err)
		}
		stores = append(stores, s)
	}
	if err := size.Load(ctx, stores[0]); err != nil {
		t.Fatal(err)
	}
	for i := range c.Len() {
		next := (i + 1) % c.Len()
		c.SlowDisk(i, time.Millisecond/2)
		c.SlowLink(i, next, time.Millisecond/2)
		c.SlowLink(next, i, time.Millisecond/2)
	}
	var calls atomic.Int64
	var all sync.WaitGroup
	began := time.Now()
	for i := range callers {
		all.Go(func() {
			for ; time.Since(began) < length; calls.Add(1) {
				err := stores[i%len(stores)].Transact(ctx, size.Draw())
				if err != nil && !errors.Is(err, orders.ErrNoItem) {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	rate = float64(calls.Load()) / time.Since(began).Seconds()
	if err := size.Check(ctx, stores[0]); err != nil {
		t.Error(err)
	}
	return rate
}
