package consensus

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// probes holds what the other voters have last said about themselves, for each of their addresses.
type probes struct {
	mu   sync.Mutex // never held across a wait
	last map[Peer]probeResult
	busy map[Peer]bool // a probe is under way
}

type probeResult struct {
	probeAnswer
	err error
}

func (v *probes) latest() map[Peer]probeResult {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.last)
}

// start returns those of the list to which no probe is under way, and forgets all that are not in
// it.
func (v *probes) start(list []Peer) (idle []Peer) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.last == nil {
		v.last, v.busy = map[Peer]probeResult{}, map[Peer]bool{}
	}
	maps.DeleteFunc(v.last, func(p Peer, _ probeResult) bool { return !slices.Contains(list, p) })
	for _, p := range list {
		if !v.busy[p] {
			v.busy[p], idle = true, append(idle, p)
		}
	}
	return idle
}

func (v *probes) end(p Peer, result probeResult) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last[p] = result
	delete(v.busy, p)
}

// answerOf returns what a voter has said at any of its addresses.
func answerOf(all map[Peer]probeResult, id string) (probeAnswer, bool) {
	for p, v := range all {
		if p.ID == id && v.err == nil {
			return v.probeAnswer, true
		}
	}
	return probeAnswer{}, false
}

// probeAll probes the other voters of the list at once, and returns the latest result for each. It
// waits only a moment, so that a host that hangs delays nothing. A slow probe goes on, and a later
// call returns its result.
func (c *Coordinator) probeAll(list []Peer, votes bool) map[Peer]probeResult {
	idle := c.probes.start(slices.DeleteFunc(slices.Clone(list),
		func(p Peer) bool { return p.ID == c.opts.ID }))
	done := make(chan struct{}, len(idle))
	for _, p := range idle {
		c.wg.Go(func() {
			s, err := c.probe(c.ctx, p, votes)
			c.probes.end(p, probeResult{s, err})
			done <- struct{}{}
		})
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stretch(c.opts.Timing.Heartbeat/4))
	defer cancel()
	for range idle {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return c.probes.latest()
}
