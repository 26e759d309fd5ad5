package kvbalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

const (
	retireAfter = 30 * time.Second // until then an empty node waits for the next copy
	stallAfter  = 2 * time.Minute  // a copy that has not advanced for so long is given up
	sickGrace   = 5 * time.Minute  // a move that a sickness has held up for so long is given up
	// A host in trouble takes no copy for a time that doubles, since each try may copy a whole
	// group.
	shunMin = 30 * time.Second
	shunMax = time.Hour
)

// enlist keeps the host's entry in the view up to date.
func (r *runner) enlist(ctx context.Context, v cluster.View) bool {
	old := v.Hosts[r.ID]
	now := cluster.HostInfo{ID: r.ID, Zone: r.Zone, Draining: old.Draining,
		Trouble:   r.health.trouble(r.fault(v)),
		Preferred: r.Zone != "" && r.Zone == r.PrimaryZone}
	return now != old &&
		r.decide(ctx, cluster.SetHost{Old: old, New: now},
			cmp.Or(now.Trouble, "this host takes part"))
}

// health is what a host has noticed of its own ability to take copies.
type health struct {
	opening  error // of a node, since the last round
	incoming map[cluster.NodeID]progress
	text     string
	shun     time.Duration
	until    time.Time
}

// progress is how far a copy has come, and since when.
type progress struct {
	mark   [2]int64
	since  time.Time
	well   time.Time // when no sickness of the node held up a split
	failed uint64    // the node's count of failed syncs before this copy
}

// trouble returns the text for the view. It outlasts the fault, which ends with the move.
func (h *health) trouble(fault error) string {
	if fault == nil {
		if time.Now().After(h.until) {
			h.text = ""
		}
		return h.text
	}
	if h.text == "" {
		if time.Since(h.until) > shunMax {
			h.shun = 0
		}
		h.text, h.shun = clip(fault.Error()), wait.Double(h.shun, shunMin, shunMax)
	}
	h.until = time.Now().Add(h.shun)
	return h.text
}

// fault returns what keeps this host from holding a copy now, or nil.
func (r *runner) fault(v cluster.View) error {
	fault, before := r.health.opening, r.health.incoming
	r.health.opening, r.health.incoming = nil, map[cluster.NodeID]progress{}
	for id, s := range r.status {
		if s.State == replica.Failed {
			fault = fmt.Errorf("node %q has failed: %w", id, s.Reason)
		}
		if !awaited(v, id) {
			continue
		}
		p, known := before[id]
		if !known {
			p.failed = s.SyncsFailed
		}
		mark := [2]int64{s.Sync.ReadBytes, int64(s.LSN)}
		if !known || mark != p.mark || s.Phase == replica.Installing {
			p.mark, p.since = mark, time.Now()
		}
		g, _ := v.GroupOf(id)
		m, member := g.Member(id)
		sick, limit := m.Health.Sidelined > cluster.Far && !isNew(m), stallAfter
		if !known || !sick || g.Move.Slots.IsEmpty() {
			p.well = time.Now()
		}
		if sick || !member { // nothing is copied while the move waits for a sickness to pass
			limit += sickGrace
		}
		r.health.incoming[id] = p
		switch err := s.Sync.Err; {
		case time.Since(p.well) > sickGrace:
			// The split is withdrawn and the copy dropped, so the view forgets the reason.
			fault = fmt.Errorf("node %q %s", id, sickness(m))
		case s.SyncsFailed > p.failed &&
			(errors.Is(err, kv.ErrFull) || errors.Is(err, kv.ErrStorage)):
			fault = fmt.Errorf("node %q: %w", id, err)
		case time.Since(p.since) > limit:
			fault = fmt.Errorf("the copy to node %q has not advanced for %v", id, limit)
		}
	}
	return fault
}

// awaited reports whether a move waits for the node to get in sync.
func awaited(v cluster.View, id cluster.NodeID) bool {
	for _, g := range v.Groups {
		i := slices.IndexFunc(g.Move.To, func(to cluster.NodeID) bool {
			m, _ := g.Member(to)
			return !m.InSync
		})
		if i >= 0 && g.Move.To[i] == id {
			return !g.Primary.IsZero() && g.Transition.Kind == cluster.NoTransition
		}
	}
	return false
}

// needed reports whether a node is a member, or is to become one.
func needed(v cluster.View, id cluster.NodeID) bool {
	for _, g := range v.Groups {
		_, member := g.Member(id)
		if member || slices.Contains(g.Move.To, id) || slices.Contains(g.Splitting.To, id) {
			return true
		}
	}
	return false
}

// tendNodes opens the members that a restart has lost, and removes nodes that have no use.
func (r *runner) tendNodes(ctx context.Context, v cluster.View) bool {
	for id, info := range v.Nodes {
		if id.Host() != r.ID || r.nodes[id] != nil {
			continue
		}
		_, member := v.GroupOf(id)
		reopen := func(ctx context.Context) error {
			_, r.health.opening = r.local.Open(ctx, id)
			return r.health.opening
		}
		if member && r.try(ctx, fmt.Sprintf("open node %q", id), "it is a member", reopen) ||
			!needed(v, id) && r.decide(ctx, cluster.Forget{Node: info.MemberID()},
				"it was retired") {
			return true
		}
	}
	return r.retire(ctx, v)
}

func (r *runner) retire(ctx context.Context, v cluster.View) bool {
	before := r.idle
	r.idle = map[cluster.NodeID]time.Time{}
	for id, s := range r.status {
		if string(id) != r.ID && !needed(v, id) && !hasData(s) {
			r.idle[id] = cmp.Or(before[id], time.Now())
		}
	}
	return slices.ContainsFunc(slices.Sorted(maps.Keys(r.idle)), func(id cluster.NodeID) bool {
		return time.Since(r.idle[id]) >= retireAfter &&
			r.try(ctx, fmt.Sprintf("retire node %q", id), "it is empty and has no use",
				func(ctx context.Context) error { return r.local.Retire(ctx, id) })
	})
}
