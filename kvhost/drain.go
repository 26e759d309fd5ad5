package kvhost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/kvbalance"
)

// ErrNowhere means that no other host can take a replica or the vote of a host that is drained. Add
// a host.
var ErrNowhere = errors.New("nowhere to go")

// Drain moves the copies and the vote of a host to other hosts. That may be this host or any other,
// also one that is down. Drain returns nil when the host has neither, and may stop for good.
//
// If something has nowhere to go, Drain returns ErrNowhere at once, and names it. After that error,
// and if ctx ends, the cluster goes on draining the host as far as it can. Call Drain again to wait
// for that, or Undrain to end it. A drained host still forwards requests.
//
// After Pause, nothing moves and Drain waits until Resume.
func (h *Host) Drain(ctx context.Context, id string) error {
	if err := h.setDraining(ctx, id, true); err != nil {
		return err
	}
	for began := time.Now(); h.life.Err() == nil; {
		// The plan looks for the place of a primary's copy only after the hand-over.
		early := time.Since(began) < h.stretch(askTimeout) && leadsAny(h.coord.View(), id)
		left, err := h.leftOn(ctx, id)
		if err != nil && ctx.Err() == nil && !early {
			return fmt.Errorf("drain host %q: %w", id, err)
		}
		if len(left) == 0 {
			return nil
		}
		if !sleep(ctx, 500*time.Millisecond) {
			return fmt.Errorf("drain host %q: %w; it still has %s", id, ctx.Err(),
				strings.Join(left, ", "))
		}
	}
	return kv.ErrClosed
}

func leadsAny(v cluster.View, host string) bool {
	return slices.ContainsFunc(v.GroupIDs(),
		func(g cluster.GroupID) bool { return v.Groups[g].Primary.Node.Host() == host })
}

// Undrain lets a host take copies again. A peer also gets its vote back.
func (h *Host) Undrain(ctx context.Context, id string) error {
	return h.setDraining(ctx, id, false)
}

func (h *Host) setDraining(ctx context.Context, id string, draining bool) error {
	return h.decide(ctx, func(v cluster.View) (cluster.Command, error) {
		old, known := v.Hosts[id]
		if !known && indexOf(h.cfg.peers, id) < 0 {
			return nil, invalid("%.300q is none of the hosts that take copies, which are %q",
				id, slices.Sorted(maps.Keys(v.Hosts)))
		}
		c := cluster.SetHost{Old: old, New: old}
		c.New.ID, c.New.Draining = id, draining
		return c, nil
	})
}

// leftOn names what a drained host still has. The error says why waiting will not help.
func (h *Host) leftOn(ctx context.Context, id string) (left []string, err error) {
	call, cancel := context.WithTimeout(ctx, h.stretch(askTimeout))
	defer cancel()
	voters, err := h.coord.Voters(call)
	if err != nil {
		return []string{fmt.Sprintf("what only the voters can tell (%v)", err)}, nil
	}
	v, votes := h.coord.View(), indexOf(voters, id) >= 0
	for _, n := range v.NodeIDs() {
		if _, member := v.GroupOf(n); member && n.Host() == id {
			left = append(left, fmt.Sprintf("the copy on %q", n))
		}
	}
	if votes {
		left = append(left, "its vote")
	}
	switch info, known := v.Hosts[id]; {
	case len(left) == 0:
		return nil, nil
	case known && !info.Draining:
		return left, fmt.Errorf("%w: Undrain was called", kv.ErrConflict)
	}
	for _, s := range h.planAfresh(ctx, v) {
		if s.Host == id && s.Stranded {
			err = errors.Join(err, alias{fmt.Errorf("node %q: %s", s.Node, s.Reason), ErrNowhere})
		}
	}
	free := func(p consensus.Peer) bool { return indexOf(voters, p.ID) < 0 }
	if votes && len(voters) <= len(h.cfg.peers) && !slices.ContainsFunc(h.ableToVote(v), free) {
		err = errors.Join(err, fmt.Errorf("its vote has %w: add a host with a Dir; for fewer "+
			"peers, take it out of Peers instead, and restart the hosts in turn", ErrNowhere))
	}
	return left, err
}

// planAfresh asks all hosts, and plans. The planner's last round may not know a host that was added
// a moment ago, and a host without Dir runs no planner.
func (h *Host) planAfresh(ctx context.Context, v cluster.View) []kvbalance.Step {
	_ = inParallel(slices.Collect(maps.Keys(v.Hosts)), func(id string) error {
		_, err := h.ask(ctx, id, h.addrOf(id)) // the contact keeps the outcome
		return err
	})
	hosts, sizes := h.lastHeard(v)
	return kvbalance.Plan(v, hosts, sizes)
}

// lastHeard returns what the hosts of a view have last told this one.
func (h *Host) lastHeard(v cluster.View) (kvbalance.Hosts, kvbalance.Sizes) {
	hosts, sizes := kvbalance.Hosts{}, kvbalance.Sizes{}
	for id := range v.Hosts {
		c := h.contact(id)
		hosts[id] = kvbalance.Host{
			Report: c.Report, Peer: indexOf(h.cfg.peers, id) >= 0, Away: !c.answers(),
			Gone: h.gone(id),
		}
		for shard, bytes := range c.Sizes {
			sizes[shard] = max(sizes[shard], bytes)
		}
	}
	return hosts, sizes
}
