package isolation

func (m *model) beginWrites(t *state, r *run) {
	r.phase, r.todo = writing, m.call.writes()|m.call.conditions
	if m.planted("the check precedes the prepares") ||
		m.planted("one writing group does not prepare") ||
		m.planted("a commit checks outside the mutex") {
		r.phase, r.toCheck = checkingEarly, r.allTokens()
		m.afterCheck(t, r)
	}
}

// write is the arrival of a prepare, or of a commit if the call stays within one group. It locks
// its shards, checks tokens, and passes the table.
func (m *model) write(g uint8, k keys) {
	s, c := m.from, m.call
	alone := s.inOneGroup(c.keys()) || m.planted("one writing group does not prepare") &&
		s.inOneGroup(c.writes()|c.conditions)
	// A Delete that finds nothing changes nothing. But its intent keeps others from adding the key.
	hits := k
	if alone {
		hits = c.sets | c.deletes&s.values.present()
	}
	switch {
	case s.locked()&k != 0 || m.writeWaits(k, alone) || m.needsMutex(g, hits):
		return
	case !m.allIntact(g, m.checkedByWrite(g, k, alone)):
		m.fail("writes, and is broken")
		return
	}
	t, r := m.fork()
	what := "prepares"
	r.phase, r.request = preparing, request{group: g, keys: k}
	if alone {
		r.phase, what = committing, "commits"
	}
	r.got.copyFrom(&t.values, k&c.conditions)
	switch {
	case !alone && m.planted("a prepare breaks no reader"):
	case len(c.reads) == 0 && alone && m.planted("a plain write skips the table"):
	case m.planted("a deletion breaks no reader"):
		m.hit(t, g, hits&^c.deletes)
	default:
		m.hit(t, g, hits)
	}
	if !m.slowWrites {
		m.apply(t, r)
	}
	m.step(what)
}

// writeWaits reports whether an intent is in the way of one of the operations.
func (m *model) writeWaits(k keys, alone bool) bool {
	switch {
	case !alone:
	case m.planted("a write passes an intent"):
		return false
	case m.planted("a condition passes an intent"):
		k &= m.call.writes()
	case m.planted("a Delete that finds nothing passes an intent"):
		k &^= m.call.deletes &^ m.from.values.present()
	}
	return m.from.intents&k != 0
}

// needsMutex reports whether a write would break a run whose commit holds the table's mutex. That
// commit holds it from its check until the engine has applied its entry.
func (m *model) needsMutex(g uint8, k keys) bool {
	for i := range m.calls {
		if r := &m.from.runs[i]; r.phase == committing && r.table[g].keys&k != 0 {
			return !m.planted("a commit is applied outside the mutex")
		}
	}
	return false
}

// hit breaks the other runs that have read one of the keys. A page in progress only notes the hit.
func (m *model) hit(t *state, g uint8, k keys) {
	for i := range m.calls {
		if i == m.index {
			continue
		}
		e, q := &t.runs[i].table[g], &t.runs[i].request
		e.broken = e.broken || e.keys&k != 0
		if inside := q.keys & k; q.entered && inside != 0 {
			if m.planted("a page notes the latest hit, not the nearest") {
				q.hit = 0
			}
			q.hit = (q.hit | inside).first()
		}
	}
}

// apply finishes a write that has passed the table, and unlocks its shards.
func (m *model) apply(t *state, r *run) {
	k := r.request.keys
	if r.phase == committing {
		m.call.write(&t.values, k, m.index)
		r.saw |= m.call.conditions
		r.succeeded = true
		if r.prepared == 0 {
			t.end(r)
		} else { // it is the last agent
			*r = run{history: r.history, phase: resolving, todo: r.prepared, prepared: r.prepared}
		}
		return
	}
	r.phase, r.request = writing, request{}
	r.todo &^= k
	switch {
	case m.planted("a condition leaves no intent"):
		k &= m.call.writes()
	case m.planted("a prepare omits an absent key"):
		k &^= m.call.deletes &^ t.values.present()
	}
	r.prepared |= k
	t.intents |= k
	if r.todo == 0 {
		r.phase, r.toCheck = checkingLate, m.checkedLate(t, r)
		m.afterCheck(t, r)
	}
}

// abort may come from anybody who meets an intent of a run that has not decided.
func (m *model) abort() {
	if m.run.prepared != 0 {
		m.fail("is aborted")
	}
}

// resolve breaks no reader. The prepare has broken the earlier ones, and later ones wait.
func (m *model) resolve(_ uint8, k keys) {
	if m.planted("an intent ends before its resolve is applied") {
		t, _ := m.fork()
		t.intents &^= k
		m.step("ends its intents")
	}
	t, r := m.fork()
	m.call.write(&t.values, k&r.prepared, m.index)
	t.intents &^= k
	r.prepared &^= k
	if r.todo &^= k; r.todo == 0 {
		t.end(r)
	}
	m.step("resolves")
}

// lateAbort arrives after its run has ended. It finds no intent with its ID, and does nothing.
func (m *model) lateAbort() {
	if m.planted("a resolve ignores the ID") && !m.run.succeeded {
		t, _ := m.fork()
		t.intents &^= m.call.writes()
		for i := range m.calls {
			t.runs[i].prepared &^= m.call.writes()
		}
		m.step("drops the intents of others")
	}
}
