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
	// batch is how many pollers a Poller starts at a time at most.
	batch = 64
	// maxPollers is how many pollers wait in the run queue at most.
	maxPollers = 1024
	// maxWaiters bounds the cost of one poll.
	maxWaiters = 128
)

// Poller lets goroutines of a starved process wait for the network without losing a turn. It is
// safe for concurrent use.
//
// The runtime puts a goroutine that the network wakes at the end of the run queue. So while that
// queue is long, the Poller keeps adding short goroutines to it, which end up between those that
// compute. Each polls once for a waiter that can go on, and lets it run next. They also shorten the
// wait of goroutines that wake each other: a processor takes at most 128 goroutines from the queue
// at a time, and fewer of these now compute.
type Poller struct {
	meter   *Meter
	poller  func() // p.takeTurn, made once
	pollers sync.WaitGroup
	queued  atomic.Int32 // pollers that have not ended
	wanted  atomic.Int32 // pollers that have yet to be started
	filled  atomic.Int64 // when pollers were last started, on the meter's clock
	inVain  atomic.Int64 // when a poll last found nothing, likewise
	running atomic.Bool
	crowded atomic.Bool // the run queue is long, so waiters rely on the Poller; set under mu

	mu      sync.Mutex // taken alone
	waiters queue[*Waiter]
}

// NewPoller returns a Poller for a process with that meter.
func NewPoller(m *Meter) *Poller {
	p := &Poller{meter: m, waiters: newQueue[*Waiter](maxWaiters)}
	p.poller = p.takeTurn
	return p
}

// Waiter is what one goroutine at a time waits for.
type Waiter struct {
	ready func() bool
	wake  chan struct{}
}

// NewWaiter returns a Waiter for the condition ready. During Wait, and only then, any goroutine may
// call ready, but never two at a time.
func NewWaiter(ready func() bool) *Waiter { return &Waiter{ready, make(chan struct{}, 1)} }

// Wait returns when the waiter is ready, or when the runtime does better than the Poller.
func (p *Poller) Wait(w *Waiter) {
	if p.crowded.Load() && !w.ready() {
		p.add(w)
		<-w.wake
	}
}

// add queues a waiter, or wakes it.
func (p *Poller) add(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.crowded.Load() || !p.waiters.push(w) {
		w.wake <- struct{}{}
	}
}

// Start makes the Poller work in a goroutine of wg, until the meter shows no delay or ctx ends.
func (p *Poller) Start(ctx context.Context, wg *sync.WaitGroup) {
	if p.meter.Starved() && !p.running.Swap(true) {
		wg.Go(func() { p.run(ctx) })
	}
}

func (p *Poller) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	Every(ctx, slice, func(time.Time) {
		delay := p.meter.Delay()
		if delay == 0 {
			cancel()
			return
		}
		now := time.Since(p.meter.start)
		share := maxPollers * min(now-time.Duration(p.filled.Swap(int64(now))), delay) / delay
		p.wanted.Store(int32(min(share, batch)))
		p.startNext()
	})
	p.pollers.Wait()
	p.setCrowded(false)
	p.running.Store(false)
}

// startNext starts a poller, if one is wanted. Each starts the next, which so runs at once. Started
// together, all but one would first wait behind goroutines that compute, and bunch up.
func (p *Poller) startNext() {
	if p.wanted.Add(-1) >= 0 && p.queued.Load() < maxPollers {
		p.queued.Add(1)
		p.pollers.Add(1)
		go p.poller()
	}
}

// takeTurn goes to the end of the run queue, and polls when it has reached the front.
func (p *Poller) takeTurn() {
	defer p.pollers.Done()
	defer p.queued.Add(-1)
	p.startNext()
	began := time.Now()
	runtime.Gosched()
	p.setCrowded(time.Since(began) >= MinDelay/2)
	p.poll()
}

func (p *Poller) setCrowded(crowded bool) {
	if p.crowded.Load() == crowded {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.crowded.Store(crowded)
	for !crowded && p.waiters.len > 0 {
		p.waiters.pop().wake <- struct{}{}
	}
}

// poll wakes one waiter that is ready. A second one would push the first to the end of the queue.
func (p *Poller) poll() {
	now := time.Since(p.meter.start)
	if now-time.Duration(p.inVain.Load()) < slice/20 {
		return
	}
	w, others := p.next()
	for ; w != nil; others-- {
		if w.ready() {
			w.wake <- struct{}{}
			return
		}
		p.add(w)
		if others == 0 {
			break
		}
		w, _ = p.next()
	}
	p.inVain.Store(int64(now))
}

// next takes the first waiter, if there is one, and returns how many others there are.
func (p *Poller) next() (w *Waiter, others int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiters.len > 0 {
		w = p.waiters.pop()
	}
	return w, p.waiters.len
}
