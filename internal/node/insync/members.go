package insync

import (
	"math"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/health"
)

// required is a member whose acknowledgement the commit point waits for. The member is in the
// in-sync set that the view shows, or it was proposed for the set and is not known to have been
// refused, or it is about to be proposed.
type required struct {
	acked cluster.LSN
	heard bool          // it has sent an acknowledgement in this term
	lacks bool          // see FindLacking
	since time.Time     // its last sign of progress; zero while it lacks nothing
	link  time.Duration // see wait.Holder
	// growing means that the member has caught up and is on its way into the set. It has yet to be
	// proposed, or to be proposed again if that was refused.
	growing bool
	inView  bool // the view shows it in the set
	// proposed means that its entry was proposed. While the outcome is unknown, the member stays
	// required.
	proposed bool
	// version is the version of the group on which the member was proposed. The outcome is known
	// when the view shows a higher one.
	version  uint64
	repeated bool // proposed on that version before, with an unknown outcome
}

// Require makes a member required from now on. It is called before the member's entry into the
// in-sync set is proposed. It returns where the log ends a moment later: the member may be proposed
// only once it has applied the log up to there. On disk, a record may be committed and acknowledged
// a moment before the log shows it to replicas.
func (g *Term) Require(id cluster.MemberID, now time.Time) cluster.LSN {
	g.mu.Lock()
	if r := g.required[id]; r == nil {
		g.required[id] = &required{since: now, growing: true}
		g.advance()
	} else if !r.inView {
		// An earlier proposal has an unknown outcome. If it was refused, there will be another.
		r.growing = true
	}
	g.mu.Unlock()
	_, end := g.Log.Bounds()
	return max(end, cluster.LSN(g.commit.Load()))
}

// Propose records that the entry of a required member is being proposed on a version of the group.
func (g *Term) Propose(id cluster.MemberID, version uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil && !r.inView {
		r.repeated = r.proposed && r.version == version
		r.proposed, r.version = true, max(r.version, version)
	}
}

// Refused records that the proposal on that version is known to have been refused. Then earlier
// proposals of unknown outcome on lower versions are refused too. But an earlier one on the same
// version may have been applied, and be the very reason for the refusal. Only the view can tell.
func (g *Term) Refused(id cluster.MemberID, version uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil && r.version == version && !r.repeated {
		r.proposed = false
	}
}

// Unrequire ends the requirement, unless the view shows the member in the set, or a proposal of
// unknown outcome may still bring it there, or it is recalled.
func (g *Term) Unrequire(id cluster.MemberID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	if r == nil || g.sidelined[id].recalled {
		return
	}
	r.growing = false
	if !r.inView && !r.proposed {
		delete(g.required, id)
		g.advance()
	}
}

// Requires reports whether the member must apply a record before the record is acknowledged.
func (g *Term) Requires(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.required[id] != nil
}

// Admits reports whether the member is in the in-sync set or on its way there. A member may be
// required and be neither: its entry was given up while the outcome of the proposal was unknown.
// Nothing proposes such a member until it catches up again.
func (g *Term) Admits(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && (r.inView || r.growing)
}

// Counts reports whether the member is a copy: the latest view that this term has seen shows it in
// sync, and it is not known to have lost records.
func (g *Term) Counts(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && r.inView && !r.lacks
}

// Reached reports whether a required member's base has reached lsn.
func (g *Term) Reached(id cluster.MemberID, lsn cluster.LSN) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && r.acked >= lsn
}

// Position returns the LSN that a required member has acknowledged. It returns 0 for others.
func (g *Term) Position(id cluster.MemberID) cluster.LSN {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil {
		return r.acked
	}
	return 0
}

// Ack records that a member's base has reached lsn.
func (g *Term) Ack(id cluster.MemberID, lsn cluster.LSN, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.gone, id)
	r := g.required[id]
	if r == nil {
		return
	}
	r.heard, r.lacks = true, false
	if lsn > r.acked {
		r.acked, r.since = lsn, now
		g.advance()
	}
}

// Awaits reports whether a member in sync has yet to get in touch with this term, and is not gone.
func (g *Term) Awaits(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && r.inView && !r.heard && !g.gone[id]
}

// Lives records that part of a record has arrived at a member since it last acknowledged one. A
// large record takes its time on a slow link, which must not count as a stall.
func (g *Term) Lives(id cluster.MemberID, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil {
		r.since = now
	}
}

// SetGone records whether a member is gone, and reports whether that has changed.
func (g *Term) SetGone(id cluster.MemberID, gone bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	was := g.gone[id]
	if gone {
		g.gone[id] = true
	} else {
		delete(g.gone, id)
	}
	return was != gone
}

// IsGone reports whether a member counts as gone.
func (g *Term) IsGone(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.gone[id]
}

// Expects reports whether there are members that may disappear, or come back.
func (g *Term) Expects() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.inSync.Load() > 1 || len(g.gone) > 0 || len(g.sidelined) > 0
}

// Describe adds what the term knows of a member to its signs. A required member stalls while it
// lacks some of the log, and neither acknowledges nor receives any more of it.
func (g *Term) Describe(m *health.Member, now time.Time) {
	_, end := g.Log.Bounds()
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[m.MemberID]
	m.Required, m.Recalled = r != nil, g.sidelined[m.MemberID].recalled
	m.Out, m.Gone = g.absenceLocked(m.MemberID), g.gone[m.MemberID]
	if r != nil {
		r.link = m.Link.RoundTrip
		if m.Link.Silent || m.Gone {
			r.link = math.MaxInt64
		}
		if g.last.Node == m.Node {
			g.last.Link = r.link
		}
	}
	switch {
	case r == nil:
	case r.acked >= end:
		r.since = time.Time{}
	case r.since.IsZero():
		r.since = now
	default:
		m.Stall = now.Sub(r.since)
	}
}

// Entering reports whether a member's entry was proposed or it is recalled, and the view does not
// show the outcome yet.
func (g *Term) Entering() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, r := range g.required {
		if (r.proposed || g.sidelined[id].recalled) && !r.inView {
			return true
		}
	}
	return false
}

// FindLacking reports whether a required member holds less than it has acknowledged, or less than
// earlier terms have committed. Its acknowledgements then count no more, and it leaves the set
// until it has caught up. A member outside the set, such as a recalled one, need not hold what was
// committed without it.
func (g *Term) FindLacking(id cluster.MemberID, holds, committed cluster.LSN) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	if r == nil || r.lacks || holds >= r.acked && (holds >= committed || !r.inView) {
		return false
	}
	r.acked, r.lacks = 0, true
	return true
}
