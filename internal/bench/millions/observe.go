package millions

import (
	"context"
	"log"
	"math/rand/v2"
	"runtime/metrics"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// observed is the worst that the service has seen during all tasks so far.
type observed struct {
	liveHeap      uint64
	slowestUpdate time.Duration
	failures      atomic.Int64
}

func (o *observed) report(to func(string, float64) error, traffic bool) error {
	if err := to(LiveHeap, float64(o.liveHeap>>20)); err != nil {
		return err
	}
	if !traffic {
		return nil
	}
	if err := to(SlowestUpdate, o.slowestUpdate.Seconds()); err != nil {
		return err
	}
	return to(Failures, float64(o.failures.Load()))
}

// observe samples the heap until stop is called. With traffic, it also makes 20 updates and reads
// 20 pages a second.
func (s *service) observe(ctx context.Context, traffic bool) (stop func()) {
	calls := []func(context.Context) error{s.sampleHeap}
	if traffic {
		calls = append(calls, s.update, s.page)
	}
	var wg sync.WaitGroup
	done := make(chan struct{})
	for _, call := range calls {
		wg.Go(func() {
			tick := time.Tick(time.Second / 20)
			for {
				if err := call(ctx); err != nil && ctx.Err() == nil {
					log.Print("a request has failed: ", err)
					s.seen.failures.Add(1)
				}
				select {
				case <-done:
					return
				case <-tick:
				}
			}
		})
	}
	return func() {
		close(done)
		wg.Wait()
	}
}

func (s *service) sampleHeap(context.Context) error {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	s.seen.liveHeap = max(s.seen.liveHeap, live[0].Value.Uint64())
	return nil
}

// anyOrder returns a random record that is never deleted.
func (s *service) anyOrder() order {
	for {
		i := rand.N(s.Records)
		if tenantOf(i) != bigTenant {
			return newOrder(i)
		}
	}
}

func (s *service) update(ctx context.Context) error {
	picked := s.anyOrder()
	began := time.Now()
	err := s.host.Node().Transact(ctx, func(tx *kv.Tx) error {
		_, err := s.orders.Update(tx, kvtable.K(picked.Tenant, picked.ID), func(o *order) error {
			o.State = strconv.Itoa(rand.N(10_000))
			return nil
		})
		return err
	})
	s.seen.slowestUpdate = max(s.seen.slowestUpdate, time.Since(began))
	return err
}

func (s *service) page(ctx context.Context) error {
	first := s.anyOrder()
	q := kvtable.Query{Prefix: kvtable.K(first.Tenant), Since: kvtable.K(first.Created), Limit: 20}
	_, err := s.byCreated.List(s.host.Node().Reader(ctx), q)
	return err
}
