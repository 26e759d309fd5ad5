package additions

// readSteps are those of a Linearizable read. Intents that exclude all others do not concern it
// here: no later addition can pass them.
func (m *model) readSteps() {
	s := m.from
	some, alone := s.intents()
	adding := some && !alone
	to := func(p readPhase) func(*state) { return func(t *state) { t.read, t.came = p, false } }
	switch s.read {
	case unread:
		if adding && !m.planted("a read passes additions") {
			m.step("read", "begins to wait", to(waiting))
		} else {
			m.step("read", "finds no addition", to(hasty))
		}
	case hasty:
		m.step("read", "looks", func(t *state) { t.read, t.seen = lookedAt, t.applied })
	case lookedAt:
		if s.came && !m.planted("a read does not look for new additions") {
			m.step("read", "begins again", to(waiting))
		} else {
			m.step("read", "answers", (*state).answer)
		}
	case waiting:
		if !adding {
			m.step("read", "holds off additions", to(steady))
		}
	case steady:
		m.step("read", "looks and answers", func(t *state) { t.seen = t.applied; t.answer() })
	}
}

func (s *state) answer() {
	for i, c := range s.calls {
		if s.seen&(1<<i) != 0 && c.after&^s.seen != 0 {
			s.broken = outOfOrder
		}
	}
	s.read = answered
	s.seen = 0
	s.came = false
}
