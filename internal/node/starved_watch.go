package node

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/replica"
)

const (
	// sidelineAfter is how long a replica must stand out as starved before it is sidelined. A load
	// that reaches all hosts within that time sidelines nobody.
	sidelineAfter = 2 * time.Second
	// busyAfter is how long a host must be starved before its group no longer counts on it. A
	// single pause of a quiet host is reported for less than that.
	busyAfter = time.Second
	// wellAfter is how long a host must be calm before its group counts on it again.
	wellAfter = 10 * time.Second
	// excusedFor is how long after its load a replica may be out of the set because of it.
	excusedFor = 3 * wellAfter
)

// spell is a time in which a host was starved, up to when it was calm again.
type spell struct{ began, last time.Time }

// loadWatch keeps one starved host from slowing down its group. A primary sidelines a starved
// replica, and a starved primary of a host hands over. Only housekeep calls look.
type loadWatch struct {
	n *Node
	// excused is until when this node's own load explains that it is not in sync, in Unix ns.
	excused atomic.Int64

	spells    map[cluster.NodeID]spell       // of the members of the group
	since     map[cluster.MemberID]time.Time // see noteSince
	wasInSync bool                           // this process has been
	relief    relief

	// Of the present term.
	term    *insync.Term
	process map[cluster.MemberID]cluster.Incarnation // that was sidelined
}

// situation is what one look sees.
type situation struct {
	insync.HostDelays
	view  cluster.View
	group cluster.Group
	now   time.Time
}

// undisturbed reports whether no move or split needs the group's members and primary as they are.
func (s *situation) undisturbed() bool {
	return s.group.Move.IsZero() && s.group.Splitting.IsZero()
}

func (w *loadWatch) look(delays cluster.Delays, now time.Time) {
	n := w.n
	v, state := n.coord.View(), n.state.Load()
	g, me, listed := routing.Membership(v, n.state.Member())
	// Below that level a host may report no delay, however busy it is.
	if !listed || !feature.DelayReports.OpenAt(v.Level) {
		return
	}
	s := &situation{insync.HostDelays{Self: n.cfg.ID.Host(), Delays: delays}, v, g, now}
	w.noteSpells(s)
	w.noteSince(s)
	w.relief.noteChange(w, s)
	w.relief.noteSince(n.state.Member(), s)
	w.wasInSync = w.wasInSync || me.InSync && n.state.Announced()
	if w.wasInSync && s.Own >= sched.CalmBelow {
		w.excused.Store(now.Add(excusedFor).UnixNano())
	}
	r := state.Term
	if state.Machine.State != replica.Primary || r == nil || r.Group != g.ID || r.Epoch != g.Epoch {
		return
	}
	if w.term != r {
		w.term, w.process = r, map[cluster.MemberID]cluster.Incarnation{}
		for _, m := range g.Members {
			if r.KeepsOut(m.MemberID) { // see RecallAtStart
				w.process[m.MemberID] = v.Nodes[m.Node].Incarnation
			}
		}
	}
	w.welcome(s)
	w.sideline(s)
	if n.cfg.Hosted { // whoever drives nodes by hand decides which one leads
		w.relief.look(w, s)
	}
}

func (w *loadWatch) noteSpells(s *situation) {
	if len(w.spells) == 0 && s.Max() == 0 {
		return
	}
	old := w.spells
	w.spells = map[cluster.NodeID]spell{}
	for _, m := range s.group.Members {
		p, delay := old[m.Node], s.Of(m.Node)
		switch {
		case delay < sched.CalmBelow:
			p.began = time.Time{}
		case !p.began.IsZero():
			p.last = s.now
		case delay >= sched.StarvedFrom:
			p = spell{s.now, s.now}
		}
		if s.now.Sub(p.last) < wellAfter {
			w.spells[m.Node] = p
		}
	}
}

// noteSince records which members in sync stand out from this node and enough others. Replicas do
// so too: after a hand-over, the former primary has stood out for long enough already.
func (w *loadWatch) noteSince(s *situation) {
	old := w.since
	if w.since = nil; len(s.Hosts) == 0 {
		return
	}
	w.since = map[cluster.MemberID]time.Time{}
	for _, m := range s.group.InSync() {
		better := func(other cluster.MemberID) bool { return s.StandsOut(m.Node, other.Node) }
		if better(w.n.state.Member()) &&
			insync.HostsWith(s.group, better) >= insync.Least(s.group, w.n.cfg.Need()) {
			w.since[m] = cmp.Or(old[m], s.now)
		}
	}
}

// busy reports whether a member is starved, and has been for more than a moment.
func (w *loadWatch) busy(id cluster.NodeID) bool {
	p := w.spells[id]
	return !p.began.IsZero() && p.last.Sub(p.began) >= busyAfter
}

// well reports whether a member has not been starved for wellAfter.
func (w *loadWatch) well(id cluster.NodeID) bool {
	_, starved := w.spells[id]
	return !starved
}

// staying counts the hosts in the set that are not sidelined, have a link, and for which ok holds.
func (w *loadWatch) staying(s *situation, ok func(cluster.NodeID) bool) int {
	return insync.HostsWith(s.group, func(m cluster.MemberID) bool {
		return ok(m.Node) && (m == w.term.Self || !w.term.KeepsOut(m) && w.n.Operator.linked(m))
	})
}

// sideline sidelines the replicas that have stood out for long enough.
func (w *loadWatch) sideline(s *situation) {
	n, least := w.n, insync.Least(s.group, w.n.cfg.Need())
	for m, since := range w.since {
		better := func(other cluster.NodeID) bool { return s.StandsOut(m.Node, other) }
		if s.now.Sub(since) < sidelineAfter || !s.undisturbed() || w.term.KeepsOut(m) ||
			w.staying(s, better) < least {
			continue
		}
		n.log.Warn("a replica is starved of CPU time, it is proposed out until it is well",
			"member", m.Node, "delay", s.Of(m.Node).Round(time.Millisecond))
		w.process[m] = s.view.Nodes[m.Node].Incarnation
		w.term.Sideline(m, least)
		n.drv.kick()
	}
}

// welcome lets members return that were sidelined, when the reason is gone or the set needs them.
func (w *loadWatch) welcome(s *situation) {
	n, r := w.n, w.term
	least := insync.Least(s.group, n.cfg.Need())
	for m, process := range w.process {
		why, needed := "", false
		switch {
		case !r.KeepsOut(m):
			why = "the set has changed"
		case w.staying(s, func(cluster.NodeID) bool { return true }) < least:
			why, needed = "the set needs it", true
		case w.busy(n.cfg.ID),
			w.staying(s, func(id cluster.NodeID) bool { return !w.busy(id) }) < least:
			why = "other members are starved too"
		case w.well(m.Node), s.view.Nodes[m.Node].Incarnation != process:
			why = "it is no longer starved"
		case !s.undisturbed():
			why = "the group moves or splits"
		default:
			continue
		}
		n.log.Info("a replica that was starved may enter the in-sync set again",
			"member", m.Node, "cause", why)
		delete(w.process, m)
		// Without need, writers do not wait for a member that may be dead.
		if kept := r.KeepsOut(m); kept && (needed || n.Operator.linked(m)) {
			r.Recall(m, s.now)
		} else if kept {
			r.Release(m)
		}
		n.drv.kick()
	}
}

// excuses reports whether this node is out of the in-sync set only because its host is starved, or
// was a moment ago. The view does not say why a member is out, so that is an estimate.
func (w *loadWatch) excuses(g cluster.Group, m replica.Machine) bool {
	me, listed := g.Member(w.n.cfg.ID)
	return time.Now().UnixNano() < w.excused.Load() && listed && !me.InSync && !me.Joining &&
		(m.State == replica.Following || m.State == replica.Resyncing) &&
		insync.Hosts(g) >= insync.Least(g, w.n.cfg.Need())
}

// hasStandIn reports whether a starved replica is outside the set, and so has probably been
// sidelined. The primary recalls it when another member leaves.
func hasStandIn(g cluster.Group, d cluster.Delays) bool {
	return slices.ContainsFunc(g.Members, func(m cluster.Member) bool {
		return !m.InSync && !m.Joining && d.Hosts[m.Node.Host()] > 0
	})
}
