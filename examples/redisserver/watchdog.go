package main

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// watchdog ends what takes too long, commands and answers that a client does not take, one or two
// looks after their limit.
type watchdog struct {
	mu      sync.Mutex
	clients map[*client]struct{}
}

func (w *watchdog) add(c *client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clients == nil {
		w.clients = map[*client]struct{}{}
	}
	w.clients[c] = struct{}{}
}

func (w *watchdog) remove(c *client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.clients, c)
}

// run looks until stop is closed.
func (w *watchdog) run(stop <-chan struct{}, timeout time.Duration) {
	tick := time.NewTicker(min(max(timeout/10, time.Millisecond), time.Second))
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		now := time.Now()
		w.each(func(c *client) {
			c.look(now, timeout)
			c.activity.see(now)
		})
	}
}

// each calls f for each client that there is.
func (w *watchdog) each(f func(c *client)) {
	w.mu.Lock()
	all := slices.Collect(maps.Keys(w.clients))
	w.mu.Unlock()
	for _, c := range all {
		f(c)
	}
}

// look is called by the watchdog. What is overdue now it has seen before, so the context is the one
// of that.
func (c *client) look(now time.Time, timeout time.Duration) {
	cancel := *c.cancel.Load()
	switch n, ok := c.busy.Overdue(now, timeout, resp.WriteTimeout); {
	case !ok:
	case n&resp.Sending != 0:
		_ = c.conn.SetWriteDeadline(now)
	default:
		cancel()
	}
}
