package rig

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// Core is the hosts and workers of a fleet that are healthy, by their indexes.
type Core []int

// Has reports whether a node runs on a host of the core.
func (c Core) Has(id cluster.NodeID) bool { return slices.Contains(c, Index(id)) }

// CoreWithout returns all hosts and workers but the sick ones.
func (f *Fleet) CoreWithout(sick ...int) (c Core) {
	for i := range f.Len() {
		if !slices.Contains(sick, i) {
			c = append(c, i)
		}
	}
	return c
}

// Suffices returns nil if the core must serve by itself, whatever happens to the other hosts from
// now on. For that it needs a majority of the voters. Of each group it needs a majority of the
// members, at least two, and one that is in sync. The voters must have a leader.
func (f *Fleet) Suffices(c Core) error {
	ctx, cancel := context.WithTimeout(context.Background(), lease)
	defer cancel()
	q, err := f.Host(c[0]).Coordinator().Quorum(ctx)
	if err != nil || q.Leader == "" {
		return fmt.Errorf("the voters have no leader (%v)", err)
	}
	healthy := 0
	for _, v := range q.Voters {
		if node := cluster.NodeID(v.ID); c.Has(node) {
			if s := f.Host(Index(node)).Coordinator().Status(); s.Votes && s.Err == nil {
				healthy++
			}
		}
	}
	if 2*healthy <= len(q.Voters) {
		return fmt.Errorf("the core has %d of %d voters", healthy, len(q.Voters))
	}
	for _, g := range f.View().Groups {
		members, inSync := 0, false
		for _, m := range g.Members {
			n := f.Find(m.Node)
			if c.Has(m.Node) && n != nil && n.Status().State != replica.Failed {
				members++
				// A member that does not play its role yet may be about to leave the set.
				inSync = inSync || m.InSync && f.plays(g, m.MemberID) == nil
			}
		}
		if members < 2 || 2*members <= len(g.Members) || !inSync {
			return fmt.Errorf("the core does not suffice for %v", g)
		}
	}
	return nil
}

// Lags reports whether a member on the core has yet to catch up.
func (f *Fleet) Lags(c Core) bool {
	for _, g := range f.View().Groups {
		for _, m := range g.Members {
			if c.Has(m.Node) && !m.InSync {
				return true
			}
		}
	}
	return false
}

// Idle reports whether a host has no copy and no vote, and the plan gives it none.
func (f *Fleet) Idle(i int) bool {
	for _, g := range f.View().Groups { // the planner moves a copy whose node has failed
		if slices.ContainsFunc(g.Members,
			func(m cluster.Member) bool { return Index(m.Node) == i }) {
			return false
		}
	}
	return i == Spare && i < f.Len() && !f.plan.Spread && f.plan.GoneAfter == 0 && f.drained < 0
}

// RolesChanged returns when a group last got another primary, epoch or in-sync set. It may be
// called from any goroutine.
func (f *Fleet) RolesChanged() time.Time { return time.Unix(0, f.rolesChanged.Load()) }

func (f *Fleet) noteRoles(old, g cluster.Group) {
	if old.Epoch != g.Epoch || old.Primary != g.Primary || !slices.Equal(old.InSync(), g.InSync()) {
		f.rolesChanged.Store(time.Now().UnixNano())
	}
}
