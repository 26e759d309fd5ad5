package sched

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// probeTakes runs a probe that waits for d.
func probeTakes(m *Meter, d time.Duration) {
	m.begin(time.Now())
	time.Sleep(d)
	m.end()
}

func TestMeter(t *testing.T) {
	for name, c := range map[string]struct {
		probes []time.Duration
		want   time.Duration
	}{
		"quiet":         {[]time.Duration{0, ms, 9 * ms, 9 * ms}, 0},
		"one pause":     {[]time.Duration{0, time.Minute, 0}, 0},
		"busy":          {[]time.Duration{300 * ms, 320 * ms, 20 * ms}, 300 * ms},
		"beyond reason": {[]time.Duration{time.Minute, time.Minute}, MaxDelay},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := NewMeter()
				for _, d := range c.probes {
					probeTakes(m, d)
				}
				if got := m.Delay(); got != c.want || m.Starved() != (c.want > 0) {
					t.Errorf("delay %v, starved %v; want %v", got, m.Starved(), c.want)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*(memory+MaxDelay))
				defer cancel()
				m.Run(ctx, func() {})
				if got := m.Delay(); got != 0 || m.Starved() {
					t.Errorf("delay %v long after the load", got)
				}
			})
		})
	}
}

// A sudden load must show before the first turn is over, which may be later than a lease.
func TestProbeCountsBeforeItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMeter()
		m.begin(time.Now())
		time.Sleep(200 * ms)
		if got := m.Delay(); got != 200*ms {
			t.Errorf("delay %v after 200 ms", got)
		}
	})
}

// A process that was stopped must not report that as a load when it goes on.
func TestLateTimerAloneIsNoDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMeter()
		due := time.Now()
		time.Sleep(time.Minute)
		m.begin(due)
		if got := m.Delay(); got != 0 {
			t.Errorf("delay %v", got)
		}
	})
}

func TestEveryOutlastsCallsThatAreHeldUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms+1)
		defer cancel()
		var calls, running atomic.Int32
		Every(ctx, ms, func(due time.Time) {
			if late := time.Since(due); late != 0 {
				t.Errorf("a call is %v late", late)
			}
			running.Add(1)
			defer running.Add(-1)
			calls.Add(1)
			time.Sleep(10 * ms)
		})
		if calls.Load() != 100 || running.Load() != 0 {
			t.Errorf("%d calls in 100 periods, and %d still run", calls.Load(), running.Load())
		}
	})
}

func TestWithTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		began := time.Now()
		ctx, cancel := WithTimeout(t.Context(), time.Second,
			func() time.Duration { return time.Duration(delay.Load()) })
		defer cancel()
		child, stop := context.WithCancel(ctx)
		defer stop()
		time.Sleep(900 * ms)
		delay.Store(int64(500 * ms)) // the load begins during the wait
		<-child.Done()
		if took := time.Since(began); took != turns*500*ms {
			t.Errorf("it ended after %v", took)
		}
		for _, err := range []error{ctx.Err(), child.Err(), context.Cause(child)} {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("it ended with %v", err)
			}
		}

		ctx, cancel = WithTimeout(t.Context(), time.Second, func() time.Duration { return 0 })
		cancel()
		time.Sleep(time.Minute)
		if err := ctx.Err(); !errors.Is(err, context.Canceled) {
			t.Errorf("after cancel: %v", err)
		}
	})
}

func TestPollerWakesOneWaiterAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPoller(NewMeter())
		p.setCrowded(true)
		var ready, woken [3]atomic.Bool
		var wg sync.WaitGroup
		for i := range ready {
			wg.Go(func() {
				p.Wait(NewWaiter(ready[i].Load))
				woken[i].Store(true)
			})
			synctest.Wait()
		}
		after := func(step func(), want ...bool) {
			t.Helper()
			time.Sleep(slice)
			step()
			synctest.Wait()
			got := []bool{woken[0].Load(), woken[1].Load(), woken[2].Load()}
			if !slices.Equal(got, want) {
				t.Errorf("woken: %v, want %v", got, want)
			}
		}
		after(p.poll, false, false, false)
		ready[1].Store(true)
		ready[2].Store(true)
		after(p.poll, false, true, false)
		after(p.poll, false, true, true)
		after(func() { p.setCrowded(false) }, true, true, true)
		wg.Wait()
	})
}

// No waiter may be left behind when the Poller stops, or finds that the run queue is short.
func TestPollerLetsWaitersGo(t *testing.T) {
	for _, closed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := NewMeter()
			probeTakes(m, time.Second)
			probeTakes(m, time.Second)
			p := NewPoller(m)
			p.setCrowded(true)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			p.Start(ctx, &wg)
			if closed {
				cancel()
			}
			time.AfterFunc(time.Minute, cancel)
			began := time.Now()
			p.Wait(NewWaiter(func() bool { return false }))
			if took := time.Since(began); took > slice {
				t.Errorf("the waiter was let go after %v", took)
			}
		})
	}
}

func TestNothingIsAllocated(t *testing.T) {
	m := NewMeter()
	p := NewPoller(m)
	w := NewWaiter(func() bool { return true })
	got := testing.AllocsPerRun(100, func() {
		m.begin(time.Now())
		m.end()
		p.setCrowded(true)
		p.add(w)
		p.poll()
		p.setCrowded(false)
		<-w.wake
	})
	if got != 0 {
		t.Errorf("%v allocations", got)
	}
}
