package check

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// broken returns the rule that the state breaks, or "" if it breaks none.
func (c *Checker) broken(s *state) string {
	serving := -1
	v := c.views.get(s.view)
	for i := range uint8(numNodes) {
		n := &s.nodes[i]
		if !n.has(alive) {
			continue
		}
		info := n.info()
		if (info.Recovering || n.has(marked)) && (n.leads() || n.state() == replica.Unassigned) {
			return fmt.Sprintf("n%d is recovering while %s", i, n.state())
		}
		if n.serves() && !n.stopped && n.view != 0 && c.views.get(n.view).groups[n.group].slot {
			if serving >= 0 {
				return fmt.Sprintf("n%d and n%d both serve the slot", serving, i)
			}
			serving = int(i)
		}
		if n.state() == replica.Primary && !n.has(reign) {
			return fmt.Sprintf("n%d is Primary without a reign", i)
		}
		if j, ok := s.source(i); ok && n.state() == replica.Following && !s.isPrefix(n.base, s.nodes[j].base) {
			return fmt.Sprintf("the base of n%d is no prefix of the log of its primary n%d", i, j)
		} else if ok && n.state() == replica.Following && s.quiet(i) && n.base != s.nodes[j].session[i].sent() {
			return fmt.Sprintf("the base of n%d does not hold what n%d has sent it", i, j)
		}
		if seal := s.seals[i]; seal != 0 && seal-1 != n.base && v.stores[i] == n.store {
			return fmt.Sprintf("the store of n%d was sealed, and has changed", i)
		}
	}
	for i := range uint8(numNodes) {
		n := &s.nodes[i]
		member := v.group().inSync&(1<<i) != 0 && v.stores[i] == n.store
		if gone := !n.has(alive) && c.cfg.Kinds[i] == cluster.MemoryStore; member && !gone &&
			s.safe != 0 && (n.history != 1 && n.history != v.main || s.safe&^n.base != 0) {
			return fmt.Sprintf("n%d can be promoted, and lacks a record that was acknowledged or seen", i)
		}
	}
	return ""
}

// rests reports whether all live nodes are at rest: their states wait for nothing, they obey the
// view, every decided promotion is carried out, and no transition is open that a live node could
// end.
func (c *Checker) rests(s *state) bool {
	v := c.views.get(s.view)
	for i := range uint8(numNodes) {
		n := &s.nodes[i]
		if !n.has(alive) {
			continue
		}
		if !n.has(announced) || n.view != s.view || !n.info().Rests || n.stopped && n.leads() {
			return false
		}
		if n.leads() && !n.has(held) && n.state() != replica.Fenced {
			return false
		}
		if _, more := c.desired(s, i); more {
			return false
		}
	}
	g := v.group()
	if !g.there || int(g.epoch) >= c.cfg.Epochs {
		return true // nothing can be said about what a bound cuts off
	}
	switch g.transition {
	case cluster.HandOver:
		return false
	case cluster.Failover:
		return !c.promotable(s, v)
	}
	if g.primary == 0 {
		return !c.promotable(s, v)
	}
	p := &s.nodes[g.primary-1]
	if p.has(alive) && p.leads() {
		return p.group == v.main && p.epoch == g.epoch
	}
	return !c.promotable(s, v)
}

// promotable reports whether there is a live member that can be promoted.
func (c *Checker) promotable(s *state, v *view) bool {
	for i := range uint8(numNodes) {
		n := &s.nodes[i]
		if v.group().inSync&(1<<i) != 0 && v.stores[i] == n.store && n.has(alive) &&
			n.group == v.main && n.state() != replica.Failed {
			return true
		}
	}
	return false
}
