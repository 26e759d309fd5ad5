package consensus

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/hessonite/kv/transport"
)

// visits holds what the other voters have last said about themselves, for each of their addresses.
type visits struct {
	mu   sync.Mutex // never held across a wait
	last map[Peer]visited
	busy map[Peer]bool // a visit is under way
}

type visited struct {
	standing
	err error
}

func (v *visits) latest() map[Peer]visited {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.last)
}

// start returns those of the list to which no visit is under way, and forgets all that are not in
// it.
func (v *visits) start(list []Peer) (idle []Peer) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.last == nil {
		v.last, v.busy = map[Peer]visited{}, map[Peer]bool{}
	}
	maps.DeleteFunc(v.last, func(p Peer, _ visited) bool { return !slices.Contains(list, p) })
	for _, p := range list {
		if !v.busy[p] {
			v.busy[p], idle = true, append(idle, p)
		}
	}
	return idle
}

func (v *visits) end(p Peer, result visited) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last[p] = result
	delete(v.busy, p)
}

// answerOf returns what a voter has said at any of its addresses.
func answerOf(all map[Peer]visited, id string) (standing, bool) {
	for p, v := range all {
		if p.ID == id && v.err == nil {
			return v.standing, true
		}
	}
	return standing{}, false
}

// visitAll visits the other voters of the list at once, and returns the latest result for each. It
// waits only a moment, so that a host that hangs delays nothing. A slow visit goes on, and a later
// call returns its result.
func (c *Coordinator) visitAll(list []Peer, votes bool) map[Peer]visited {
	idle := c.visits.start(slices.DeleteFunc(slices.Clone(list),
		func(p Peer) bool { return p.ID == c.opts.ID }))
	done := make(chan struct{}, len(idle))
	for _, p := range idle {
		c.wg.Go(func() {
			s, err := c.visit(c.ctx, p, votes)
			c.visits.end(p, visited{s, err})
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
	return c.visits.latest()
}

// anywhere tries all addresses of a voter at once, and stops when one try has succeeded. If more
// than one has, drop gets the results that are not returned.
func anywhere[R any](ctx context.Context, places []transport.Peer,
	try func(context.Context, transport.Peer) (R, error), drop func(R)) (first R, err error) {
	if len(places) == 1 {
		return try(ctx, places[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan R, 1)
	errs := atOnce(places, func(p transport.Peer) error {
		r, err := try(ctx, p)
		if err == nil {
			select {
			case found <- r:
				cancel()
			default:
				drop(r)
			}
		}
		return err
	})
	if len(found) > 0 {
		return <-found, nil
	}
	return first, errors.Join(errs...)
}
