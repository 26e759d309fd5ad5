package insync

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/health"
)

// A primary sidelines a sick replica: it proposes it out of the in-sync set, and does not admit it
// although it follows. Package health decides when. This file keeps that from costing a copy.
// If the set becomes too small, the member is recalled: writers wait for it from that moment on,
// and no other member is proposed out until it is back, or has turned out to be lost itself.
//
// Members leave and enter the set as any other does, so no acknowledged write depends on this.

// absence is what a term knows of a member that it keeps out.
type absence struct {
	health.Absence
	least    int    // if it stands in, it is recalled when the set has fewer hosts than this
	version  uint64 // of the group, on which its removal was last proposed
	recalled bool
}

// MayStandIn reports whether a member that was sidelined for a cause probably still follows.
func MayStandIn(cause cluster.Ailment) bool {
	return cause != cluster.Well && cause < cluster.Unreachable || cause == cluster.Unknown
}

// HostsWith counts the hosts that have a member in sync for which ok holds.
func HostsWith(g cluster.Group, ok func(cluster.MemberID) bool) int {
	hosts := map[string]bool{}
	for _, m := range g.InSync() {
		if ok(m) {
			hosts[m.Node.Host()] = true
		}
	}
	return len(hosts)
}

// Rule asks for the removal of a member from the set, and keeps it out. The zero Absence ends that.
// A recall that has come first goes on, unless the member is lost.
func (g *Term) Rule(id cluster.MemberID, a health.Absence, least int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch old := g.sidelined[id]; {
	case old.recalled && (a.IsZero() || a.StandsIn):
	case a.IsZero():
		delete(g.sidelined, id)
	default:
		g.sidelined[id] = absence{Absence: a, least: least, version: old.version}
	}
}

// Absence returns why a member is kept out. It is zero if the member is recalled.
func (g *Term) Absence(id cluster.MemberID) health.Absence {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.absenceLocked(id)
}

func (g *Term) absenceLocked(id cluster.MemberID) health.Absence {
	if a := g.sidelined[id]; !a.recalled {
		return a.Absence
	}
	return health.Absence{}
}

// KeepsOut reports whether a member is sidelined, and not recalled.
func (g *Term) KeepsOut(id cluster.MemberID) bool { return !g.Absence(id).IsZero() }

// Release ends the sidelining of a member.
func (g *Term) Release(id cluster.MemberID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.sidelined, id)
}

func (g *Term) recallLocked(id cluster.MemberID, now time.Time) {
	a := g.sidelined[id]
	a.recalled = true
	g.sidelined[id] = a
	if r := g.required[id]; r == nil {
		g.required[id] = &required{since: now, growing: true}
	} else if !r.inView {
		r.growing = true
	}
}

// recallForLocked recalls the members that the set needs, now or when others have left it. It also
// ends the recall of members that are back. A recall lasts as long as a removal that was proposed
// may still be decided.
func (g *Term) recallForLocked(group cluster.Group, now time.Time) {
	if len(g.sidelined) == 0 {
		return
	}
	stay := HostsWith(group, func(id cluster.MemberID) bool {
		r := g.required[id]
		return g.absenceLocked(id).IsZero() && (r == nil || !r.lacks)
	})
	for id, a := range g.sidelined {
		switch m, _ := group.Member(id.Node); {
		case m.MemberID != id:
			delete(g.sidelined, id)
			if r := g.required[id]; r != nil {
				r.growing = false // Observe ends the requirement
			}
		case a.recalled && m.InSync && group.Version > a.version:
			delete(g.sidelined, id)
		case a.recalled || a.StandsIn && stay < a.least:
			g.recallLocked(id, now)
		}
	}
}

// Recalls reports whether a member is recalled, and not back in the set yet.
func (g *Term) Recalls(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return g.sidelined[id].recalled && r != nil && !r.inView
}

// Leavers returns the members for which writers wait, and should not. It first recalls those that
// have to stand in for them. Until these are back, the set keeps its copies.
func (g *Term) Leavers(group cluster.Group, now time.Time) (leavers []cluster.MemberID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, r := range g.required {
		if r.lacks && g.sidelined[id].recalled {
			delete(g.sidelined, id)
		}
	}
	g.recallForLocked(group, now)
	g.advance()
	waits := false
	for id, r := range g.required {
		waits = waits || g.sidelined[id].recalled && !r.inView
	}
	for id, r := range g.required {
		a, out := g.sidelined[id]
		switch {
		case r.lacks: // it must not be able to lead
		case !out || a.recalled, waits && r.inView:
			continue
		case a.StandsIn && r.inView && group.Transition.Kind != cluster.NoTransition:
			continue // it may be about to take over
		default:
			a.version = group.Version
			g.sidelined[id] = a
		}
		leavers = append(leavers, id)
	}
	return leavers
}

// RecallAtStart takes over the members that the term before has sidelined. Writers wait for those
// that stand in if the set is too small without them, now or later.
func (g *Term) RecallAtStart(v cluster.View, group cluster.Group, cfg *config.Config) {
	least := health.Least(group, cfg.Need())
	for _, m := range group.Members {
		a := health.Absence{Cause: m.Health.Sidelined, Probation: m.Health.Probation}
		a.StandsIn = MayStandIn(a.Cause) && len(group.Members) > least && !v.Leaving(m)
		g.Rule(m.MemberID, a, least)
	}
	g.Leavers(group, time.Now())
}

// HostDelays are the scheduling delays as one host knows them.
type HostDelays struct {
	Self string
	cluster.Delays
}

// Of returns the delay of a node's process.
func (d HostDelays) Of(id cluster.NodeID) time.Duration {
	if id.Host() == d.Self {
		return d.Own
	}
	return d.Hosts[id.Host()]
}
