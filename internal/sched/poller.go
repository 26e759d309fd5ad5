package sched

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slice is about how long a goroutine that computes keeps its processor.
	slice = 20 * time.Millisecond
	// lookers is how many goroutines a Poller starts at a time at most, and maxLookers about how
	// many of them wait in the run queue at most.
	lookers, maxLookers = 64, 1024
	// maxWaiters bounds the cost of one look.
	maxWaiters = 128
)

// Poller lets goroutines of a starved process wait for the network without losing a turn.
//
// The runtime puts a goroutine that the network wakes at the end of the run queue. So while that
// queue is long, the Poller keeps adding short goroutines to it, which end up between those that
// compute. Each looks once for a waiter that can go on, and lets it run next. They also shorten the
// wait of goroutines that wake each other: a processor takes at most 128 goroutines from the queue
// at a time, and fewer of these now compute.
//
// The zero Poller is ready to use, and safe for concurrent use.
type Poller struct {
	mu      sync.Mutex // taken alone
	running bool
	crowded bool // the run queue is long, so waiters rely on the Poller
	waiters []waiter
	inVain  time.Time // when a look last found nothing
}

type waiter struct {
	ready func() bool
	wake  chan struct{}
}

// Wait returns when ready does not return false, or when the runtime does better than the Poller.
// Other goroutines call ready, but only one at a time, and not after Wait has returned.
func (p *Poller) Wait(ready func() bool) {
	p.mu.Lock()
	crowded := p.crowded
	p.mu.Unlock()
	if !crowded || ready() {
		return
	}
	w := waiter{ready, make(chan struct{})}
	p.add(w)
	<-w.wake
}

// add queues a waiter, or wakes it.
func (p *Poller) add(w waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.crowded && len(p.waiters) < maxWaiters {
		p.waiters = append(p.waiters, w)
	} else {
		close(w.wake)
	}
}

// Start makes the Poller work in a goroutine of wg, until the meter shows no delay or ctx ends.
func (p *Poller) Start(ctx context.Context, wg *sync.WaitGroup, m *Meter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running && m.Starved() {
		p.running = true
		wg.Go(func() { p.run(ctx, m) })
	}
}

func (p *Poller) run(ctx context.Context, m *Meter) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	var last atomic.Int64 // when lookers were last started
	began := time.Now()
	Every(ctx, slice, func(time.Time) {
		delay := m.Delay()
		if delay == 0 {
			p.setCrowded(false)
			cancel()
			return
		}
		now := time.Since(began)
		share := maxLookers * (now - time.Duration(last.Swap(int64(now)))) / delay
		wg.Go(func() { p.enqueue(&wg, int(min(share, lookers))) })
	})
	wg.Wait()
	p.setCrowded(false)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = false
}

// enqueue puts n lookers at the end of the run queue. Each starts the next, which so runs at once.
// Started together, all but one would first wait behind goroutines that compute, and bunch up.
func (p *Poller) enqueue(wg *sync.WaitGroup, n int) {
	if n > 1 {
		wg.Go(func() { p.enqueue(wg, n-1) })
	}
	began := time.Now()
	runtime.Gosched()
	p.setCrowded(time.Since(began) >= MinDelay/2)
	p.look()
}

func (p *Poller) setCrowded(crowded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.crowded = crowded; !crowded {
		for _, w := range p.waiters {
			close(w.wake)
		}
		p.waiters = nil
	}
}

// look wakes one waiter that is ready. A second one would push the first to the end of the queue.
func (p *Poller) look() {
	p.mu.Lock()
	left := len(p.waiters)
	if time.Since(p.inVain) < slice/20 {
		left = 0
	}
	for ; left > 0 && len(p.waiters) > 0; left-- {
		w := p.waiters[0]
		p.waiters = p.waiters[1:]
		p.mu.Unlock()
		if w.ready() {
			close(w.wake)
			return
		}
		p.add(w)
		p.mu.Lock()
		if left == 1 {
			p.inVain = time.Now()
		}
	}
	p.mu.Unlock()
}
