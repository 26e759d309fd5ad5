package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

const (
	// repeatsFigure counts how often a work was repeated because another host had taken the lead.
	repeatsFigure = "repeats"
	maxRepeats    = 2
	// firstCalls is how many calls of a screen of bookings are not measured.
	firstCalls = 3
)

// warmCalls warms the store up, and measures a work. It does the same for every store.
//
// A new leader has a cold cache, so a work that reads is repeated if the leader has changed. The
// work itself can cause that: clients that never block starve the leader's host, and this library
// moves the primary away from a starved host.
func (t *turn) warmCalls(ctx context.Context, h *hostWork, members []*process) (figures, error) {
	if h.do == member.Load || h.do == member.ListAll { // these are measured cold
		t.filled[h.do] = members[0]
		return t.calls(h, members)
	}
	_, reads := h.fillsCacheBy()
	for repeats := 0; ; repeats++ {
		if err := t.warmUp(h, members); err != nil {
			return nil, fmt.Errorf("warm up: %w", err)
		}
		f, err := t.calls(h, members)
		if err != nil || !reads {
			return f, err
		}
		leader := members[0]
		if members, err = t.hosts.byRole(ctx); err != nil {
			return nil, err
		}
		if members[0] == leader || repeats == maxRepeats {
			f[repeatsFigure] = float64(repeats)
			return f, nil
		}
	}
}

// warmUp reads all data once before a work that reads, because a fixed time would fill a slow
// store's cache less than a fast one's. Then the work runs for half its time, so that connections
// are open, and purges and compactions have begun.
func (t *turn) warmUp(h *hostWork, members []*process) error {
	if h.setup.bookings {
		return t.makeFirstCalls(h, members)
	}
	if fill, reads := h.fillsCacheBy(); reads && t.filled[fill] != members[0] {
		if _, err := askAll(members, member.Order{Do: fill, Clients: clientsPerHost}); err != nil {
			return err
		}
		t.filled[fill] = members[0]
	}
	o := t.order(h)
	o.Lasting /= 2
	_, err := askAll(h.at.of(members), o)
	return err
}

// makeFirstCalls is the warm-up of a work that is measured from its fourth call on. That is over too
// soon for the compactions after a load, so it waits up to a minute for the store to be idle.
func (t *turn) makeFirstCalls(h *hostWork, members []*process) error {
	const step, idleShare = 250 * time.Millisecond, 0.05
	for range time.Minute / step {
		before := t.hosts.cpuSeconds()
		time.Sleep(time.Duration(float64(step) * min(t.seconds, 1)))
		if t.hosts.cpuSeconds()-before < idleShare*step.Seconds() {
			break
		}
	}
	o := t.order(h)
	o.Lasting = 0 // one call
	for range firstCalls {
		if _, err := askAll(h.at.of(members), o); err != nil {
			return err
		}
	}
	return nil
}

// fillsCacheBy returns the kind that reads all the data of a work once, if the work needs that. A
// screen does not, because each of its calls reads the same data.
func (h *hostWork) fillsCacheBy() (member.Kind, bool) {
	switch h.do {
	case member.Read, member.List, member.ListSorted,
		member.ListRecords, member.ListAnywhere, member.ListBesideWrites:
		return member.ListAll, true
	case member.ReadLocal:
		return member.ReadAllLocal, true
	}
	return "", false
}
