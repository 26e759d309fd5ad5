package isolation

// commitLast is the arrival of a commit that brings the operations of the last group, after all
// others have prepared. It locks its shards, checks tokens, and passes the table. The same run may
// send a prepare instead, as it does when slots have left.
func (m *model) commitLast(g uint8, k keys) {
	s, r := m.from, m.run
	waits := s.intents&k != 0 && !m.planted("a last agent passes an intent")
	if k != r.todo || r.prepared == 0 || s.locked()&k != 0 || waits || m.needsMutex(g, k) ||
		!m.allIntact(g, m.checkedByLast(g, k)) { // then it fails, as in an abort
		return
	}
	t, r := m.fork()
	r.phase, r.request = committing, request{group: g, keys: k}
	r.got.copyFrom(&t.values, k&m.call.conditions)
	if !m.planted("a last agent breaks no reader") {
		m.hit(t, g, k)
	}
	if !m.slowWrites {
		m.apply(t, r)
	}
	m.step("commits as the last agent")
}

// checkedByLast returns the tokens that a last agent checks: those of its keys, and all with a read
// that no intent covers. It finds those of other groups broken.
func (m *model) checkedByLast(g uint8, k keys) tokens {
	own := m.run.tokensWith(func(n note) bool { return n.single&k != 0 })
	uncovered := m.checkedLate(m.from, m.run)
	switch {
	case m.planted("a last agent does not check the reads of its keys"):
		return uncovered
	case m.planted("a last agent checks only the reads of its keys"):
		return own
	case m.planted("a last agent ignores reads in other groups"):
		return own | uncovered&m.run.tokensFrom(g)
	}
	return own | uncovered
}
