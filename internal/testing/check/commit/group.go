package commit

// advance moves the commit point of group i by one entry, and sends what has waited for that.
func (m *model) advance(i int) {
	if m.from.groups[i].pending == 0 {
		return
	}
	t := m.fork()
	g := &t.groups[i]
	t.sent.add(g.waiting[1])
	copy(g.log[:], g.log[1:])
	copy(g.waiting[1:], g.waiting[2:])
	g.log[maxPending], g.waiting[maxPending] = store{}, answers{}
	g.pending--
	t.decided = t.decided || g.log[0].receipt == success || g.log[0].decision
	m.heal(groupNames[i], "moves its commit point")
}

// failOver promotes a replica that has any part of the pending entries. No waiting answer goes out.
func (m *model) failOver(i int) {
	if m.from.failures == m.failovers {
		return
	}
	for keep := range m.from.groups[i].pending + 1 {
		t := m.fork()
		g := &t.groups[i]
		if m.planted("a deposed primary says that it has no intent") {
			t.bare |= g.slots &^ g.end().intents
		}
		clear(g.log[keep+1:])
		clear(g.waiting[:])
		g.pending = keep
		if *t != *m.from { // otherwise the failover is better spent later
			t.failures++
			m.step(groupNames[i], "fails over")
		}
	}
}

// split holds the leaving slots. Then it is withdrawn, or gives them away once all is committed.
func (m *model) split(i int) {
	s, g := m.from, &m.from.groups[i]
	if g.slots&m.leaving == 0 || g.slots == m.leaving {
		return
	}
	if s.held == 0 {
		m.fork().held = m.leaving
		m.step(groupNames[i], "holds slots for a split")
		return
	}
	m.fork().held = 0
	m.heal(groupNames[i], "withdraws the split")
	if g.pending == 0 || m.planted("a split does not wait for the commit point") {
		m.giveAway(i)
	}
}

func (m *model) giveAway(i int) {
	t := m.fork()
	old, heir := &t.groups[i], &t.groups[2]
	if m.planted("a prepare that may have arrived is divided anew") {
		t.prepares |= 1 << old.slots
	}
	t.held = 0
	old.slots &^= m.leaving
	heir.slots, heir.pending = m.leaving, old.pending
	for n, stored := range old.log {
		old.log[n], heir.log[n] = stored.only(old.slots), stored.only(heir.slots)
	}
	taken := &heir.log[0]
	switch {
	case m.planted("intents stay behind in a split"):
		taken.intents = 0
	case m.planted("the decision stays behind in a split"):
		taken.decision = false
	case m.planted("the receipt stays behind in a split"):
		taken.receipt = noReceipt
	case m.planted("the cutoff stays behind in a split"):
		taken.cutoff = false
	}
	m.step(groupNames[i], "splits")
}
