package commit

// commitLast is the arrival of a commit that brings the operations of the first group. One entry
// has them and the decision, but no receipt.
func (m *model) commitLast(i int) {
	t := m.fork()
	t.lastSent = m.planted("the commit of a last agent is sent again")
	h, in := t.groups[i].end(), m.groups[0]
	here := in & t.groups[i].slots
	switch {
	case here != in && !m.planted("a last agent ignores slots that have left"):
		// If this answer is lost, it is as if the commit had never arrived.
		if t.caller == committing {
			t.prepareLast()
			m.step("home", "refuses a commit whose slots have left, and the caller prepares them")
		}
	case h.receipt != noReceipt && !m.planted("a last agent ignores the receipt"),
		h.cutoff && !m.planted("a last agent ignores the cutoff"):
		t.arrived = true
		t.sent.outcomes |= refused // it need not wait, because no other copy can come
		m.step("home", "refuses the commit of the last agent")
	case m.mayAppend(i, here):
		h.twice = h.twice || h.applied&here != 0
		h.applied |= here
		h.decision, t.arrived = true, true
		t.groups[i].append(h)
		early := m.planted("a last agent answers before its commit point")
		t.answer(i, answers{outcomes: committed}, early)
		m.step("home", "commits as the last agent")
	}
}

// prepareLast goes on without a last agent.
func (s *state) prepareLast() {
	s.sendPrepares(s.last)
	s.caller, s.last = preparing, 0
}
