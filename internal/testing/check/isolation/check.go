package isolation

// intact is the answer of group g about the present run and one of its tokens.
func (m *model) intact(g uint8, tok token) bool {
	e := m.run.table[g]
	if e.token == tok || e.token != 0 && m.planted("a check goes by the ID alone") {
		return !e.broken
	}
	return m.planted("an unknown token is intact")
}

func (m *model) allIntact(g uint8, ts tokens) bool {
	for tok := token(1); tok <= maxTokens; tok++ {
		if ts&(1<<tok) != 0 && !m.intact(g, tok) {
			return false
		}
	}
	return true
}

// check asks about the tokens in any order. Each goes to the group that now has its first key.
func (m *model) check() {
	for tok, n := range m.run.notes {
		switch {
		case m.run.toCheck&(1<<tok) == 0:
		case m.intact(m.from.groupOf(n.single|n.ranged), token(tok)):
			t, r := m.fork()
			r.toCheck &^= 1 << tok
			m.afterCheck(t, r)
			m.step("passes a check")
		default:
			m.fail("fails a check")
		}
	}
}

// afterCheck goes on if no token is left to check.
func (m *model) afterCheck(t *state, r *run) {
	switch {
	case r.toCheck != 0:
	case r.phase == checkingReads:
		m.deliver(t, r)
	case r.phase == checkingEarly:
		r.phase = writing
	default:
		// The run decides at once. A later decision would only leave more time to abort it.
		r.succeeded = true
		r.saw |= m.call.conditions
		*r = run{history: r.history, phase: resolving, todo: r.prepared, prepared: r.prepared}
	}
}

// checkedByWrite returns the tokens that a prepare of k carries: those under which one of these
// keys was read as a single key. A commit within one group carries all.
func (m *model) checkedByWrite(g uint8, k keys, alone bool) tokens {
	r := m.run
	switch {
	case m.planted("tokens go by group"), m.planted("one writing group does not prepare"),
		m.planted("a group with a prepare is not checked again"):
		return r.tokensFrom(g)
	case alone && m.planted("a commit checks outside the mutex"),
		!alone && m.planted("a prepare checks no token"):
		return 0
	case alone:
		return r.allTokens()
	default:
		return r.tokensWith(func(n note) bool { return n.single&k != 0 })
	}
}

// checkedLate returns the tokens to check after all prepares: those with a range, or with a key
// that has no intent of the run.
func (m *model) checkedLate(t *state, r *run) tokens {
	written := m.call.writes()
	return r.tokensWith(func(n note) bool {
		switch {
		case m.planted("the check precedes the prepares"):
			return false
		case m.planted("a group with a prepare is not checked again"):
			return t.keysOf(n.group)&written == 0
		case m.planted("a range is not checked after the prepares"):
			return n.single&^written != 0
		case m.planted("an intent covers a key that was read in a range"):
			return (n.single|n.ranged)&^written != 0
		}
		return n.ranged != 0 || n.single&^written != 0
	})
}
