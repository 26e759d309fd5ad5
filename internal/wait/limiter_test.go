package wait

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimiterPaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter(1000)
		began := time.Now()
		for range 40 {
			if err := l.Wait(t.Context(), 100); err != nil {
				t.Fatal(err)
			}
		}
		// 4000 bytes at 1000 a second, of which an eighth of a second comes at once.
		if took := time.Since(began); took != 4*time.Second-Burst {
			t.Fatalf("took %v", took)
		}
		time.Sleep(time.Hour) // rest is not saved up
		began = time.Now()
		for range 10 {
			_ = l.Wait(t.Context(), 100)
		}
		if took := time.Since(began); took != time.Second-Burst {
			t.Fatalf("after an hour of rest 1000 bytes took %v", took)
		}
	})
}

func TestLimiterServesInTheOrderOfAsking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter(1000)
		began := time.Now()
		var mu sync.Mutex
		var wg sync.WaitGroup
		var total time.Duration
		for range 10 {
			wg.Go(func() {
				_ = l.Wait(t.Context(), 1000)
				mu.Lock()
				total += time.Since(began)
				mu.Unlock()
			})
		}
		wg.Wait()
		if took := time.Since(began); took != 10*time.Second-Burst {
			t.Fatalf("ten together took %v", took)
		}
		if want := 55*time.Second - 10*Burst; total != want {
			t.Fatalf("they waited %v in all, want %v: one a second", total, want)
		}
	})
}

func TestLimiterGivesUpWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := l.Wait(ctx, 1<<20); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		if took := time.Since(began); took != time.Second {
			t.Fatalf("took %v", took)
		}
		// What was not sent is not paid for.
		began = time.Now()
		if err := l.Wait(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Fatalf("who comes next waits %v for what was given up", took)
		}
	})
}

func TestNoLimiterDoesNotLimit(t *testing.T) {
	for _, rate := range []int64{0, -1} {
		l := NewLimiter(rate)
		if l != nil {
			t.Fatalf("a limiter for rate %d", rate)
		}
		if err := l.Wait(t.Context(), math.MaxInt); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEventWakesEverybodyOnce(t *testing.T) {
	var e Event
	e.Notify() // nobody waits
	a, b := e.Wait(), e.Wait()
	select {
	case <-a:
		t.Fatal("woken by what was before")
	default:
	}
	e.Notify()
	<-a
	<-b
	select {
	case <-e.Wait():
		t.Fatal("woken by what was before")
	default:
	}
}
