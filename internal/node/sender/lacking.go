package sender

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
)

// A member whose disk was put back may return before it is missed. It is then in the in-sync set
// without writes that it has acknowledged. Only its offer shows that to a primary that has stayed.

// checkOffer has the member removed from the in-sync set if it offers less than it must hold.
func (s *Session) checkOffer(o *wire.Offer) {
	snd, r := s.snd, s.Term
	var holds cluster.LSN
	if o.HasBase {
		holds = snd.engine.Base().History.Common(o.Base.History, snd.ring.Last(), o.Base.LSN)
	}
	// The member may have acknowledged nothing in this term yet.
	committed := min(snd.link.LastCommit.In(r.Group), r.Inherited)
	if r.FindLacking(s.Member, holds, committed) {
		snd.log.Warn("a member of the in-sync set has lost acknowledged writes, it is proposed out",
			"member", s.Member.Node)
		snd.env.Lacking()
	}
}
