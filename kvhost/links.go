package kvhost

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/health"
)

// Each host asks every other for its report about once a second, and twice as often after a stall.
// These exchanges also show how far away that host is, and whether the link to it has become bad.
// No disk takes part in them.

// path is what the exchanges with one host have shown.
type path struct {
	health.Path
	zone string // a host that changes its zone has a new distance
	// theirs are the good links of that host, as of a question at the time asked.
	theirs map[string]health.Good
	asked  time.Time
	silent []string      // the hosts that it has said it does not reach
	commit time.Duration // report.Commit
}

// notePath notes an exchange with a host that began at the given time, and has ended now.
func (h *Host) notePath(id string, began time.Time, r report, err error) {
	if id == h.cfg.ID || errors.Is(err, context.Canceled) {
		return
	}
	hosts := h.coord.View().Hosts
	delay := cluster.DelaysOf(h.transport).With(cluster.NodeID(id))
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.paths[id]
	if zone := hosts[id].Zone; zone != p.zone {
		p = path{zone: zone}
	}
	p.Path, p.asked = p.Note(began, r.took, err != nil, delay), began
	p.theirs = r.Links
	p.silent = r.Silent
	p.commit = r.Commit
	h.paths[id] = p
	maps.DeleteFunc(h.paths, func(_ string, p path) bool { return began.Sub(p.asked) > reportIdle })
}

// describeLinks returns report.Links and report.Silent.
func (h *Host) describeLinks() (links map[string]health.Good, silent []string) {
	now, links := time.Now(), map[string]health.Good{}
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, p := range h.paths {
		if good, ok := p.Good(now); ok {
			links[id] = good
		} else if p.Link(now).Silent {
			silent = append(silent, id)
		}
	}
	return links, silent
}

// link returns what this host knows about its link to another.
func (h *Host) link(to string) health.Link {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	direct := h.paths[to]
	l := direct.Link(now)
	l.Commit = direct.commit
	l.SeesLess = slices.ContainsFunc(direct.silent, func(id string) bool {
		_, good := h.paths[id].Good(now)
		return good
	})
	l.ShutOut = slices.Contains(direct.silent, h.cfg.ID)
	if l.BadFor == 0 && !l.Flaps {
		return l
	}
	for id, other := range h.paths {
		if good, ok := other.theirs[to]; ok && direct.IsDetour(good, other.asked) {
			l.Detours = append(l.Detours, id)
		}
	}
	return l
}
