package sched

import (
	"context"
	"sync"
	"time"
)

// timers is how many timers take turns in Every.
const timers = 16

// Every calls f once a period until ctx ends, with the time at which the call was due. Calls may
// overlap, and Every waits for them. Like a ticker, it drops calls that a later one has overtaken.
//
// In a starved process any wake-up may lose a whole turn. A single goroutine would miss all ticks
// in that time. So several timers take turns, and each call has a goroutine of its own.
func Every(ctx context.Context, period time.Duration, f func(due time.Time)) {
	e := &every{period: period, f: f}
	e.mu.Lock()
	e.armed.Add(timers)
	for i := range timers {
		wait := time.Duration(i+1) * period
		e.due[i] = time.Now().Add(wait)
		e.timers[i] = time.AfterFunc(wait, func() { e.fire(i) })
	}
	e.mu.Unlock()
	<-ctx.Done()
	e.stop()
}

type every struct {
	period time.Duration
	f      func(due time.Time)
	armed  sync.WaitGroup // timers that wait or run

	mu      sync.Mutex // not held while f runs
	timers  [timers]*time.Timer
	due     [timers]time.Time
	called  time.Time // when f was last called
	stopped bool
}

func (e *every) fire(i int) {
	e.mu.Lock()
	due := e.due[i]
	call := !e.stopped && due.After(e.called)
	if call {
		e.called = time.Now()
	}
	e.mu.Unlock()
	if call {
		e.f(due)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stopped {
		e.armed.Done()
		return
	}
	round := timers * e.period
	e.due[i] = due.Add(time.Since(due).Truncate(round) + round)
	e.timers[i].Reset(time.Until(e.due[i]))
}

func (e *every) stop() {
	e.mu.Lock()
	e.stopped = true
	for _, t := range e.timers {
		if t.Stop() {
			e.armed.Done()
		}
	}
	e.mu.Unlock()
	e.armed.Wait()
}
