package node

import "github.com/hessonite/kv/internal/node/insync"

// throttleForRound slows writers down if a sync needs too many rounds. rate is how many bytes a
// second the last round has sent.
func (n *Node) throttleForRound(s *session, round uint64, rate int64) {
	// In a cache each write brings a deletion too. The primary cannot keep many of those, and the
	// replica has no room for many long rounds.
	if n.evicts() {
		s.reign.LimitWriters(s, max(rate, insync.MinWriteRate)/(2*neededShare))
	} else if round > 3 {
		s.reign.Throttle(s, rate/2)
	}
}
