package node

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
)

// A member whose disk was put back may return before it is missed. It is then in the in-sync set
// without writes that it has acknowledged. Only its offer shows that to a primary that has stayed.

// checkOffer has the member removed from the in-sync set if it offers less than it must hold.
func (s *session) checkOffer(o *wire.Offer) {
	n, r := s.n, s.reign
	var holds cluster.LSN
	if o.HasBase {
		holds = n.engine.Base().History.Common(o.Base.History, n.ring.Last(), o.Base.LSN)
	}
	// The member may have acknowledged nothing in this reign yet.
	committed := min(n.lastCommit.in(r.group), r.inherited)
	if r.findLacking(s.member, holds, committed) {
		n.log.Warn("a member of the in-sync set has lost acknowledged writes, it is proposed out",
			"member", s.member.Node)
		n.drv.kick()
	}
}

// findLacking reports whether a required member holds less than it has acknowledged, or less than
// earlier reigns have committed. Its acknowledgements then count no more, and it is a laggard until
// it has caught up.
func (g *reign) findLacking(id cluster.MemberID, holds, committed cluster.LSN) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	if r == nil || r.lacks || holds >= max(r.acked, committed) {
		return false
	}
	r.acked, r.lacks = 0, true
	return true
}
