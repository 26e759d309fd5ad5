package uplink

// Prompt asks the primary for a heartbeat, unless a probe is under way. On an idle link the replica
// then learns the commit point within a round trip. Prompt does not wait.
func (a *Link) Prompt() {
	p := &a.Probes
	p.mu.Lock()
	idle := !p.wanted && len(p.sent) == 0
	p.wanted = p.wanted || idle
	p.mu.Unlock()
	if idle {
		a.WakeAck()
	}
}
