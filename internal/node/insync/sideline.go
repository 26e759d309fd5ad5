package insync

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/sched"
)

// A primary sidelines a starved replica: it proposes it out of the in-sync set, and does not admit
// it although it follows. The node decides when. This file keeps that from costing a copy.
// If the set becomes too small, the member is recalled: writers wait for it from that moment on,
// and no other member is proposed out until it is back, or has turned out to be a laggard itself.
//
// Members leave and enter the set as any other does, so no acknowledged write depends on this.

// absence is what a term knows of a member that it has sidelined.
type absence struct {
	least    int    // the member is recalled when fewer hosts than this are left in the set
	version  uint64 // of the group, on which its removal was last proposed
	recalled bool
}

// Least returns how many hosts must stay in the set if a member is sidelined.
func Least(g cluster.Group, minInSync int) int {
	return max(minInSync, 2, len(g.Members)/2+1)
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

// Sideline asks for the removal of a member from the set, and keeps it out.
func (g *Term) Sideline(id cluster.MemberID, least int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sidelined[id] = absence{least: least, version: g.sidelined[id].version}
}

// KeepsOut reports whether a member is sidelined, and not recalled.
func (g *Term) KeepsOut(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.keepsOutLocked(id)
}

func (g *Term) keepsOutLocked(id cluster.MemberID) bool {
	a, ok := g.sidelined[id]
	return ok && !a.recalled
}

// Release ends the sidelining of a member.
func (g *Term) Release(id cluster.MemberID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.sidelined, id)
}

// Recall makes writers wait for a member from now on, whether or not it has a link.
func (g *Term) Recall(id cluster.MemberID, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.recallLocked(id, now)
	g.advance()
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

// recallFor recalls the members that the set needs if some others leave it.
func (g *Term) recallFor(group cluster.Group, leaving []cluster.MemberID, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.sidelined) > 0 {
		g.recallForLocked(group, leaving, now)
		g.advance()
	}
}

// recallForLocked also ends the recall of members that are back. A recall lasts as long as a
// removal that was proposed may still be decided.
func (g *Term) recallForLocked(group cluster.Group, leaving []cluster.MemberID, now time.Time) {
	if len(g.sidelined) == 0 {
		return
	}
	stay := HostsWith(group, func(id cluster.MemberID) bool {
		return !g.keepsOutLocked(id) && !slices.Contains(leaving, id)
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
		case a.recalled || stay < a.least:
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

// removes reports whether a member's removal is to be proposed on that version, and records it.
func (g *Term) removes(id cluster.MemberID, version uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.keepsOutLocked(id) {
		return false
	}
	g.sidelined[id] = absence{least: g.sidelined[id].least, version: version}
	return true
}

// DropLaggards ends the recall of members that are laggards, and recalls those that have to stand
// in for laggards. It reports whether the set must keep its members until one of these is back.
func (g *Term) DropLaggards(group cluster.Group, laggards []cluster.MemberID, now time.Time) bool {
	for _, id := range laggards {
		g.Release(id)
	}
	g.recallFor(group, laggards, now)
	return slices.ContainsFunc(group.Members,
		func(m cluster.Member) bool { return g.Recalls(m.MemberID) })
}

// RemovalsOfStarved returns the proposals that remove sidelined members from the set.
func RemovalsOfStarved(g cluster.Group, r *Term) (want []cluster.Command) {
	if g.Transition.Kind != cluster.NoTransition {
		return nil // the member may be about to take over
	}
	for _, id := range g.InSync() {
		if r.removes(id, g.Version) {
			want = append(want, cluster.Shrink{On: g.On(), By: r.Self, Member: id})
		}
	}
	return want
}

// RecallAtStart takes over the members that the term before has probably sidelined. Writers wait
// for them if the set is too small without them, now or later.
func (g *Term) RecallAtStart(v cluster.View, group cluster.Group, cfg *config.Config) {
	least := Least(group, cfg.Need())
	if !feature.DelayReports.OpenAt(v.Level) || len(group.Members) <= least {
		return
	}
	d := HostDelays{cfg.ID.Host(), cfg.Delays()}
	for _, m := range group.Members {
		if !m.InSync && !m.Joining && d.StandsOut(m.Node, cfg.ID) {
			g.Sideline(m.MemberID, least)
		}
	}
	g.recallFor(group, nil, time.Now())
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

// StandsOut reports whether the process of slow is delayed much more than that of other.
func (d HostDelays) StandsOut(slow, other cluster.NodeID) bool {
	return sched.StandsOut(d.Of(slow), d.Of(other))
}
