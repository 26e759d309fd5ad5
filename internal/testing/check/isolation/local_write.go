package isolation

// store carries out the present call's writes to some keys. It returns their entry, or nil if they
// are not of the first group.
func (m *localModel) store(t *localState, k keys) *logEntry {
	m.call.write(&t.values, k, m.index)
	m.breakReaders(t, k)
	if k&t.logged() == 0 {
		return nil
	}
	return t.append(k & t.logged())
}

func (m *localModel) breakReaders(t *localState, k keys) {
	for i := range m.calls {
		if r := &t.runs[i]; i != m.index && r.adopted&k != 0 {
			r.broken = true
		}
	}
}

// write is a call without a function. Its conditions stand for the reads of a transaction at the
// primaries. If it writes y and more, it prepares the others first.
func (m *localModel) write() {
	s, c := m.from, m.call
	switch {
	case s.intents&c.keys() != 0 || s.uncommitted()&c.conditions != 0:
	case c.writes()&y != 0 && c.writes() != y:
		m.step("prepares", func(t *localState, r *localRun) {
			t.intents |= c.writes() &^ y
			m.breakReaders(t, c.writes()&^y)
			t.append(0)
			r.phase, r.awaits = prepared, t.end
		})
	case c.writes()&s.logged() == 0 || c.writes()&^s.logged() == 0:
		m.step("writes", func(t *localState, r *localRun) {
			r.got.copyFrom(&t.values, c.conditions)
			r.phase = answering
			r.saw = c.conditions
			r.checked = true
			if m.store(t, c.writes()) != nil {
				r.awaits = t.end
			}
		})
	default:
		m.fail("is refused, because its keys are in two groups")
	}
}

// decide is the commit of the last agent, which has y.
func (m *localModel) decide() {
	m.step("commits as the last agent", func(t *localState, r *localRun) {
		m.store(t, y)
		r.phase, r.awaits = decided, 0
	})
}

// afterDrop follows a failover that has dropped what a call was waiting for.
func (m *localModel) afterDrop() {
	switch r := m.run; {
	case r.phase == answering && len(m.call.reads) > 0:
		m.step("resends its commit to the new primary", func(_ *localState, r *localRun) {
			r.phase = sending
			r.dropped = false
			r.resent = true
		})
	case r.phase == answering && m.call.writes()&y != 0:
		m.step("finds its intent again", func(_ *localState, r *localRun) {
			r.phase, r.dropped = decided, false
		})
	default:
		m.fail("is lost in the failover")
	}
}

// resend sends the commit of a local run once more, in a world that loses messages.
func (m *localModel) resend(what string, stray bool) {
	if m.faults&resending != 0 && !m.run.resent && len(m.call.reads) > 0 {
		m.step(what, func(_ *localState, r *localRun) {
			r.phase = sending
			r.awaits = 0
			r.resent = true
			r.stray = stray
		})
	}
}

// commit is the arrival of a commit that carries an adoption. Nobody waits for the answer to a
// stray try.
func (m *localModel) commit(stray bool) {
	s, w := m.from, m.call.writes()
	waits, equal := m.compare(m.run.pending())
	if waits || s.intents&w != 0 {
		return
	}
	m.step("has a commit decided", func(t *localState, r *localRun) {
		refused := !equal
		receipt := m.receipt()
		switch {
		case receipt != nil && (equal || !m.planted("a failed comparison skips the receipt")):
			refused = receipt.refused
		case equal:
			if e := m.store(t, w); e != nil {
				e.receipt = uint8(1 + m.index)
			}
		case r.resent && !stray && !m.planted("a failed comparison stores no refusal"):
			e := t.append(0)
			e.receipt, e.refused = uint8(1+m.index), true
		}
		if stray {
			r.stray = false
		} else {
			r.phase = answering
			r.awaits = t.end
			r.refused = refused
		}
		if !stray && w&t.logged() == 0 {
			r.awaits = 0 // the other groups have no log, and lose nothing
		}
	})
}

// receipt returns the entry with the outcome of the present call, or nil.
func (m *localModel) receipt() *logEntry {
	for i := range m.from.log {
		if e := &m.from.log[i]; int(e.receipt) == 1+m.index {
			return e
		}
	}
	return nil
}
