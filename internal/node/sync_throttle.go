package node

// throttleForRound slows writers down if a sync needs too many rounds. rate is how many bytes a
// second the last round has sent.
func (n *Node) throttleForRound(s *session, round uint64, rate int64) {
	// In a cache each write brings a deletion too. The primary cannot keep many of those, and the
	// replica has no room for many long rounds.
	if n.evicts() {
		s.reign.limitWriters(s, max(rate, minWriteRate)/(2*neededShare))
	} else if round > 3 {
		s.reign.throttle(s, rate/2)
	}
}

// throttle slows writers down to rate bytes a second, but at least minWriteRate, until the
// session's sync is over.
func (g *reign) throttle(s *session, rate int64) { g.limitWriters(s, max(rate, minWriteRate)) }

func (g *reign) limitWriters(s *session, rate int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.slowFor = s
	g.writeLimit.Store(g.writeLimit.Load().Replace(rate))
}

// unthrottle ends the throttling if it was for that session. Writers that wait continue at once.
func (g *reign) unthrottle(s *session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.slowFor != s {
		return
	}
	g.writeLimit.Swap(nil).Lift()
	g.slowFor = nil
}

// minWriteRate is the rate, in bytes a second, that writers always keep, however slow a replica is.
// Those of a cache keep an eighth of it.
const minWriteRate = 256 << 10
