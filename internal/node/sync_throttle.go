package node

// throttle slows writers down to rate bytes a second, but at least minWriteRate, until the
// session's sync is over.
func (g *reign) throttle(s *session, rate int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	l := newLimiter(max(rate, minWriteRate))
	if old := g.writeLimit.Load(); old != nil {
		l.over = old.over
	} else {
		l.over = make(chan struct{})
	}
	g.slowFor = s
	g.writeLimit.Store(l)
}

// unthrottle ends the throttling if it was for that session. Writers that wait continue at once.
func (g *reign) unthrottle(s *session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.slowFor != s {
		return
	}
	close(g.writeLimit.Swap(nil).over)
	g.slowFor = nil
}

// minWriteRate is the rate, in bytes a second, that writers always keep, however slow a replica is.
const minWriteRate = 256 << 10
