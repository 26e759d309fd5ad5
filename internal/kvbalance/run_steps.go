package kvbalance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// takeOne takes the first step of this host that works, and reports whether the round is over.
func (r *runner) takeOne(ctx context.Context, v cluster.View, hosts Hosts, steps []Step) bool {
	return slices.ContainsFunc(steps, func(s Step) bool {
		if s.Kind == Wait || s.Host != r.ID {
			return false
		}
		if r.awaitsIndex(v, s) || r.awaitsWord(v, hosts, s) {
			r.rest = min(r.rest, indexPause)
			return false
		}
		return r.try(ctx, s.name(), s.Reason, func(ctx context.Context) error {
			if err := r.confirm(ctx, v, hosts, s); err != nil {
				return err
			}
			return r.take(ctx, v, s)
		})
	})
}

// awaitRecovery puts a wait in the place of each withdrawal whose cause may still pass. A large
// group takes many minutes to copy, and that work itself can make a host sick for a moment. If each
// such moment dropped the copies, the group would never split.
func (r *runner) awaitRecovery(steps []Step) []Step {
	before := r.sickSince
	r.sickSince = map[cluster.GroupID]time.Time{}
	for i, s := range steps {
		if !s.mayPass {
			continue
		}
		since := cmp.Or(before[s.Group], time.Now())
		r.sickSince[s.Group] = since
		if time.Since(since) < sickGrace+2*retryMax { // the sick host notes its trouble first
			steps[i] = Step{Kind: Wait, Group: s.Group, Reason: s.Reason}
		}
	}
	return steps
}

// indexPause is how soon a step is looked at again that waits for a key index.
const indexPause = 500 * time.Millisecond

// awaitsIndex reports whether a step has to wait for the key index of a node that takes over. A
// build can take minutes. HandOver and Split would wait only for a part of stepTimeout, and would
// hold up all other steps of this host meanwhile.
func (r *runner) awaitsIndex(v cluster.View, s Step) bool {
	g := v.Groups[s.Group]
	return slices.ContainsFunc(r.status[g.Primary.Node].Replicas, func(m kv.ReplicaStatus) bool {
		id := cluster.NodeID(m.ID)
		return m.IndexAwaited &&
			(s.Kind == HandOver && s.Node == id ||
				s.Kind == Split && slices.Contains(g.Move.To, id))
	})
}

// firstWord is how long a member gets to reach a new primary.
const firstWord = 3 * time.Second

// awaitsWord reports whether a step would remove a member that is not in sync, just after a node of
// this host has taken over. If a disk was put back, that member may be the only one that has some
// acknowledged writes. It stops the group once it has compared its log with the primary's.
func (r *runner) awaitsWord(v cluster.View, hosts Hosts, s Step) bool {
	leave, leaves := s.Command.(cluster.Leave)
	g := v.Groups[s.Group]
	m, _ := g.Member(leave.Member.Node)
	return leaves && !m.InSync && !m.Joining && !hosts[m.Node.Host()].Away &&
		time.Since(r.status[g.Primary.Node].Since) < firstWord
}

// confirm asks the hosts that a step relies on once more, and plans again with their answers. The
// view and the last reports do not show a host that died, closed or filled up a moment ago.
func (r *runner) confirm(ctx context.Context, v cluster.View, hosts Hosts, s Step) error {
	ids := slices.DeleteFunc(reliesOn(v, s), func(id string) bool {
		h, known := hosts[id]
		return !known || h.Away
	})
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	if ids = slices.Compact(ids); !r.ask(ctx, ids) {
		return fmt.Errorf("not all of the hosts %q answer", ids)
	}
	hosts, sizes := r.inputs(v)
	if r.Coordinator.View().Groups[s.Group].Version != v.Groups[s.Group].Version ||
		!slices.ContainsFunc(Plan(v, hosts, sizes),
			func(t Step) bool { return t.name() == s.name() }) {
		return cluster.ErrStaleCommand
	}
	return nil
}

// reliesOn returns the hosts that must be there for a step.
func reliesOn(v cluster.View, s Step) (hosts []string) {
	move, _ := s.Command.(cluster.PlanMove)
	leave, leaves := s.Command.(cluster.Leave)
	if s.Kind == Follow || s.Kind == Propose && !leaves && move.Move.IsZero() {
		return nil
	}
	for _, id := range move.Move.To {
		hosts = append(hosts, id.Host())
	}
	for _, m := range v.Groups[s.Group].Members {
		if (m.InSync || m.IsFar()) && m.MemberID != leave.Member {
			hosts = append(hosts, m.Node.Host())
		}
	}
	return hosts
}

// stillLatest returns an error if v is out of date, as on a host that was cut off. Forget and Reset
// name no version, so the coordinator would not notice. The command changes nothing.
func (r *runner) stillLatest(ctx context.Context, v cluster.View) error {
	now, err := r.Coordinator.Propose(ctx, cluster.SetPlacement{Old: v.Placement, New: v.Placement})
	if err == nil && now.Version != v.Version {
		return cluster.ErrStaleCommand
	}
	return err
}

func (r *runner) take(ctx context.Context, v cluster.View, s Step) error {
	if _, forgets := s.Command.(cluster.Forget); forgets || s.Kind == Empty {
		if err := r.stillLatest(ctx, v); err != nil {
			return err
		}
	}
	g := v.Groups[s.Group]
	switch primary := r.nodes[g.Primary.Node]; {
	case s.Kind == Propose:
		return r.propose(ctx, s.Command)
	case s.Kind == Follow:
		return r.follow(ctx, s.Node, g)
	case s.Kind == Empty:
		return r.empty(ctx, s.Node)
	case primary == nil:
		return fmt.Errorf("node %q: %w", g.Primary.Node, kv.ErrClosed)
	case s.Kind == HandOver:
		return handOver(ctx, primary, s.Node)
	default:
		var to []string
		for _, id := range g.Move.To {
			to = append(to, string(id))
		}
		_, err := primary.Split(ctx, g.Move.Slots, to)
		return err
	}
}

// linkTimeout is how long after its start a primary waits for the links of its replicas.
const linkTimeout = 5 * time.Second

// handOver lets a new primary wait until its replicas have dialled it. Otherwise the writes that
// wait for one of them would end as unconfirmed.
func handOver(ctx context.Context, primary *kv.Node, to cluster.NodeID) error {
	s, timeout := primary.Status(), stretch(primary.Coordinator(), linkTimeout)
	for _, r := range s.Replicas {
		if r.InSync && !r.Linked && time.Since(s.Since) < timeout {
			return fmt.Errorf("%w: node %q has no link to its primary yet", kv.ErrRecovering, r.ID)
		}
	}
	return primary.HandOver(ctx, string(to))
}

// follow makes a node a member, and the node goes by the view. Replicate would ask again on later
// versions, in which the move may be withdrawn, and it would count as an operator's order.
func (r *runner) follow(ctx context.Context, id cluster.NodeID, g cluster.Group) error {
	n, err := r.open(ctx, id)
	if err != nil {
		return err
	}
	s := n.Status()
	if hasData(s) && !g.Continues(s.Holds) {
		return fmt.Errorf("node %q holds data of group %s", id, s.Holds)
	}
	member := cluster.MemberID{Node: id, Store: s.StoreID}
	return r.propose(ctx, cluster.AddMember{On: g.On(), Member: member})
}

// open returns a node once the view knows it.
func (r *runner) open(ctx context.Context, id cluster.NodeID) (*kv.Node, error) {
	n, err := r.local.Open(ctx, id)
	if err != nil {
		r.health.opening = err
		return nil, err
	}
	for v := range r.Coordinator.Watch(ctx) {
		if s := n.Status(); v.Nodes[id].Incarnation == s.Incarnation {
			return n, nil
		}
	}
	return nil, fmt.Errorf("%w: the view does not know node %q yet", kv.ErrRecovering, id)
}

func (r *runner) empty(ctx context.Context, id cluster.NodeID) error {
	n := r.nodes[id]
	if n.Status().State == replica.Failed && string(id) != r.ID {
		return r.local.Retire(ctx, id) // its store may not even manage a reset
	}
	return n.Reset(ctx)
}
