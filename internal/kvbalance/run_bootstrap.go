package kvbalance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// A new cluster is bootstrapped without a plan, because it has no placement to plan by yet.

const (
	lateAfter   = 500 * time.Millisecond // then others open the group of a peer
	settleAfter = 2 * time.Second        // then the plan makes the copies that are still missing
)

// bootstrap takes the next step of a peer in a cluster that has no placement, or no group.
func (r *runner) bootstrap(ctx context.Context, v cluster.View) bool {
	placed := v.Placement.Copies != 0
	if !slices.Contains(r.Peers, r.ID) || placed && len(v.Groups) > 0 {
		return false
	}
	if time.Since(r.began) < settleAfter {
		r.rest = min(r.rest, 2*retryMin)
	}
	holds := r.holds(v)
	for id, data := range holds {
		if !v.Knows(data) {
			r.errs = append(r.errs, fmt.Errorf("%w: node %q holds data of group %s, of which this "+
				"cluster knows nothing; if the cluster of that data still lives, correct the peers; "+
				"if not, AssignSlots with Adopt keeps the data, and Replicate or Reset drops it",
				kv.ErrInvalid, id, data))
			return false
		}
	}
	if len(v.Groups) == 0 && len(v.Former) > 0 {
		return r.try(ctx, "join", "the last group has ended", func(ctx context.Context) error {
			// Join keeps an operator out.
			ctx, cancel := context.WithTimeout(ctx, stretch(r.Coordinator, settleAfter))
			defer cancel()
			return r.nodes[cluster.NodeID(r.ID)].Join(ctx, r.Name)
		})
	}
	slots, pending := r.partToOpen(v)
	if !slots.IsEmpty() {
		return r.try(ctx, "open slots "+slots.String(), "they never had an owner",
			func(ctx context.Context) error { return r.openGroup(ctx, v, slots) })
	}
	joined, lacking := r.joinGroups(ctx, v)
	if joined || pending || placed || lacking && time.Since(r.began) < settleAfter {
		return joined
	}
	return r.decide(ctx, cluster.SetPlacement{New: r.firstPlacement(v)}, "the cluster has none yet")
}

// firstPlacement asks for no fewer copies than the hosts have of a group. Earlier releases kept one
// on every peer, and an upgrade must not drop any.
func (r *runner) firstPlacement(v cluster.View) cluster.Placement {
	p := r.Placement
	for _, g := range v.Groups {
		hosts := map[string]bool{}
		for _, m := range g.Members {
			if id := m.Node.Host(); v.Hosts[id].ID != "" || slices.Contains(r.Peers, id) {
				hosts[id] = true
			}
		}
		p.Copies = max(p.Copies, min(len(hosts), cluster.MaxCopies))
	}
	return p
}

// partToOpen returns the slots for which this peer should open a group now, and whether any wait.
func (r *runner) partToOpen(v cluster.View) (slots cluster.SlotSet, pending bool) {
	fresh := v.Unowned()
	for _, f := range v.Former {
		fresh = fresh.Minus(f.Slots)
	}
	if !r.Placement.Spread || v.Placement.Copies != 0 {
		if len(v.Groups) == 0 {
			return fresh, true
		}
		// A peer with other options may be opening the rest.
		return slots, !fresh.IsEmpty() && time.Since(r.began) < settleAfter
	}
	peers := slices.Sorted(slices.Values(r.Peers))
	me, n := slices.Index(peers, r.ID), len(peers)
	start := func(i int) cluster.Slot {
		return cluster.Slot(i * cluster.NumShards / n * cluster.SlotsPerShard)
	}
	for ahead := range n {
		i := (me + ahead) % n
		if part := cluster.Slots(start(i), start(i+1)-1).Intersect(fresh); !part.IsEmpty() {
			if time.Since(r.began) >= time.Duration(ahead)*lateAfter {
				slots = part
			}
			return slots, true
		}
	}
	return slots, false
}

func (r *runner) openGroup(ctx context.Context, v cluster.View, slots cluster.SlotSet) error {
	n, err := r.open(ctx, r.spareNode(v, cluster.Group{}))
	if err != nil {
		return err
	}
	var opts []kv.AssignOption
	if _, taken := v.GroupNamed(r.Name); slots.Has(0) && !taken {
		opts = append(opts, kv.GroupName(r.Name))
	}
	_, err = n.AssignSlots(ctx, slots, opts...)
	if err != nil && !r.Coordinator.View().Unowned().Overlaps(slots) {
		return cluster.ErrStaleCommand // another peer was faster
	}
	return err
}

// joinGroups joins a group that lacks members, and reports whether there is any such group.
func (r *runner) joinGroups(ctx context.Context, v cluster.View) (over, lacking bool) {
	for _, id := range v.GroupIDs() {
		g := v.Groups[id]
		if g.Slots.IsEmpty() || len(g.Members) >= min(r.Placement.Copies, len(r.Peers)) {
			continue
		}
		lacking = true
		s := Step{Kind: Follow, Group: id, Node: r.spareNode(v, g)}
		// Without Spread the others may be of a release that reaches one node on each host.
		usable := r.Placement.Spread || string(s.Node) == r.ID
		if usable && memberOn(g, r.ID) == "" && !g.Primary.IsZero() &&
			r.try(ctx, s.name(), "the group lacks a copy",
				func(ctx context.Context) error { return r.follow(ctx, s.Node, g) }) {
			return true, true
		}
	}
	return false, lacking
}

// spareNode returns a node that is in no group, and has no data but that of g.
func (r *runner) spareNode(v cluster.View, g cluster.Group) cluster.NodeID {
	holds := r.holds(v)
	return firstNode(r.ID, func(id cluster.NodeID) bool {
		_, member := v.GroupOf(id)
		data, has := holds[id]
		return !member && (!has || g.Continues(data))
	})
}
