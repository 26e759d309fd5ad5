package commit

// callerSteps are those of the node that runs the transaction. None of them heals, because that
// node may die. Its resolves and aborts are implied by the outcomes that were told.
func (m *model) callerSteps() {
	switch s := m.from; s.caller {
	case preparing:
		m.giveUp("aborts before its commit")
		if s.sent.prepared|s.last == m.all {
			t := m.fork()
			t.caller, t.lastSent = committing, s.last != 0
			m.step("caller", "sends commit")
		}
	case committing:
		m.afterCommit()
	case saidNo:
		if m.planted("two runs share an ID") && !s.arrived {
			t := m.fork()
			t.caller, t.sent.prepared = preparing, 0
			t.sendPrepares(m.all)
			m.step("caller", "prepares its next run")
		}
	}
}

func (m *model) afterCommit() {
	s := m.from
	switch {
	case s.told(refused):
		m.giveUp("hears of the refusal")
	case s.last != 0 && m.planted("the caller prepares after a lost answer"):
		m.fork().prepareLast()
		m.step("caller", "prepares the slots of the last agent")
	case !s.arrived && m.planted("a commit that is still on its way counts as not arrived"):
		t := m.fork()
		t.caller, t.arrived = saidNo, true
		t.sent.outcomes |= aborted
		m.step("caller", "aborts, but its commit will arrive")
	case !s.arrived:
		t := m.fork()
		t.caller, t.lastSent = saidNo, false
		t.sent.outcomes |= aborted
		m.step("caller", "learns that no copy of its commit has happened or will, and aborts")
	case m.planted("the caller aborts after a lost answer"):
		m.giveUp("aborts")
	}
	if s.told(committed) && (m.resolved() || m.planted("nil precedes the resolves")) {
		m.fork().caller = saidNil
		m.step("caller", "returns nil")
	}
}

func (m *model) giveUp(what string) {
	t := m.fork()
	t.caller = saidNo
	t.sent.outcomes |= aborted
	m.step("caller", what)
}
