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
	committed := min(n.link.LastCommit.In(r.Group), r.Inherited)
	if r.FindLacking(s.member, holds, committed) {
		n.log.Warn("a member of the in-sync set has lost acknowledged writes, it is proposed out",
			"member", s.member.Node)
		n.drv.kick()
	}
}
