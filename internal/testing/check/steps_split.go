package check

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// This file has the steps of a split. The new group begins by the steps of any failover.

// allowSplit raises the feature level, and gives the group two shards.
func (c *Checker) allowSplit(s *state) {
	s.view, _ = c.views.apply(s.view, viewCommand{cmd: command{kind: 0xfb}},
		cluster.SetLevel{Level: cluster.GrowthLevel})
	s.view, _ = c.views.apply(s.view, viewCommand{cmd: command{kind: 0xfa}}, cluster.AddSlots{
		On: c.views.get(s.view).on(1), Slots: cluster.Slots(0, 2*cluster.SlotsPerShard-1)})
}

// splitPlan returns the plan that gives the slot to some members, one bit each.
func splitPlan(members uint8) cluster.SplitPlan {
	p := cluster.SplitPlan{Slots: cluster.Shard(0).Slots()}
	for i, id := range nodeIDs {
		if members&(1<<i) != 0 {
			p.To = append(p.To, id)
		}
	}
	return p
}

// planSplit emits the orders to split the first group.
func (x *expansion) planSplit(v *view) {
	g := v.group()
	if !x.c.cfg.Split || v.main != 1 || g.planned || g.primary == 0 ||
		int(g.epoch) >= x.c.cfg.Epochs {
		return
	}
	for to := uint8(1); to < 1<<numNodes; to++ {
		if to&(1<<(g.primary-1)) == 0 {
			x.order(stPlan, to, 0, func(s *state) bool {
				x.c.decide(s, command{s.view, cmdPlan, to})
				return true
			})
		}
	}
}

// split emits the steps of a primary whose view has a plan. Once the members have all that it has
// written, it stops serving the slot. Then it repeats one command until its group has a later
// version. It does not wait until the members know the plan, which is less careful than the real
// primary.
func (x *expansion) split(i uint8) {
	c, n := x.c, &x.from.nodes[i]
	cmd := command{n.view, cmdSplit, 0}
	if n.stopped {
		x.propose(stSplit, i, 0, cmd)
		if c.cfg.Defects.Resume {
			x.try(stResume, i, 0, func(s *state) { s.nodes[i].stopped = false })
		}
		return
	}
	if !c.views.get(n.view).group().planned || n.state() != replica.Primary {
		return
	}
	for j := range uint8(numNodes) {
		if x.required(i)&(1<<j) != 0 && n.session[j].acked() != n.base {
			return
		}
	}
	real, _ := c.build(cmd)
	if _, ok := c.views.apply(n.view, viewCommand{cmd: cmd}, real); ok {
		x.try(stStop, i, 0, func(s *state) { s.nodes[i].stopped = true })
	}
}

// inherits reports whether the node's base of the first group counts in the one that split off.
func (c *Checker) inherits(n *node, i uint8) bool {
	g := &c.views.get(n.view).groups[born]
	return n.history == 1 && g.members&^g.joining&(1<<i) != 0
}
