package chaos

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"runtime/metrics"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var overloadTime = flag.Duration("overload",
	testkit.BySize(3*time.Second, 5*time.Second, 30*time.Second), "how long TestOverload lasts")

// Offer is a load of writes that do not wait for each other. Each has three tries of a second.
type Offer struct {
	PerSecond, Bytes int
	For              time.Duration
}

// Served tells what has become of an Offer.
type Served struct {
	Offered, Succeeded, TurnedAway int
	Heap                           uint64 // the most bytes that a collection has left
}

// Offer makes the writes, and returns when all have ended. They share their value, so the heap is
// that of the store.
func (s *hostService) Offer(o Offer, out *Served) error {
	value := make([]byte, o.Bytes)
	_, _ = rand.Read(value)
	var mu sync.Mutex
	write := func(key []byte) bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		err := s.host.Node().Set(ctx, key, value)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			out.Succeeded++
		} else if errors.Is(err, kv.ErrOverloaded) {
			out.TurnedAway++
		}
		return err == nil
	}
	var wg sync.WaitGroup
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for began := time.Now(); time.Since(began) < o.For; out.Offered++ {
		key := fmt.Append(nil, "k", out.Offered%500)
		wg.Go(func() {
			for try := 0; try < 3 && !write(key); try++ {
			}
		})
		metrics.Read(live)
		out.Heap = max(out.Heap, live[0].Value.Uint64())
		time.Sleep(time.Duration(out.Offered+1)*time.Second/time.Duration(o.PerSecond) -
			time.Since(began))
	}
	wg.Wait()
	return nil
}

// offer shares a load among the hosts, and adds up the results.
func (s *site) offer(o Offer) (sum Served) {
	o.PerSecond /= len(s.procs)
	each := make([]Served, len(s.procs))
	var wg sync.WaitGroup
	for i, p := range s.procs {
		wg.Go(func() {
			if err := p.call("Offer", o, &each[i], o.For+time.Minute); err != nil {
				s.t.Error(err)
			}
		})
	}
	wg.Wait()
	for _, e := range each {
		sum = Served{sum.Offered + e.Offered, sum.Succeeded + e.Succeeded,
			sum.TurnedAway + e.TurnedAway, max(sum.Heap, e.Heap)}
	}
	return sum
}

// Hosts with little memory get four times what their disks take. The store's heap stays within the
// limit, writes go on, and afterwards all succeed again.
//
// The test is not parallel, because the hosts inherit its environment.
func TestOverload(t *testing.T) {
	const (
		limit    = 160 << 20
		size     = 50_000
		capacity = 200 // a commit takes 100 ms, and 1 MiB
	)
	t.Setenv("GOMEMLIMIT", "160MiB")
	s := newSite(t, 3, hostArg{CommitDelay: 100 * time.Millisecond})
	s.start(0, 1, 2)
	s.ready()
	got := s.offer(Offer{4 * capacity, size, *overloadTime})
	t.Logf("%+v: %.0f%% of the capacity, with a heap of %d MiB", got,
		100*float64(got.Succeeded)/capacity/(*overloadTime+3*time.Second).Seconds(), got.Heap>>20)
	if got.Heap > limit || got.Succeeded == 0 || got.TurnedAway == 0 {
		t.Errorf("got %+v; want successes and refusals, and a heap below %d", got, limit)
	}
	began := time.Now()
	s.await("all writes to succeed again", func() error {
		if got := s.offer(Offer{capacity / 4, size, time.Second}); got.Succeeded < got.Offered {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	t.Logf("a second without a failure has ended after %v",
		time.Since(began).Round(time.Millisecond))
}
