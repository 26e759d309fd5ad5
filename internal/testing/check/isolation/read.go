package isolation

// nextRead begins the next read of a run. After the last, the run writes or has succeeded.
func (m *model) nextRead(t *state, r *run) {
	switch {
	case int(r.at) < len(m.call.reads):
		r.left = m.call.reads[r.at].keys
		r.phase, r.todo = reading, r.left
	case m.call.writes() != 0:
		m.beginWrites(t, r)
	default:
		r.succeeded = true
		t.end(r)
	}
}

// read is the arrival of a read at a primary. It carries the run's ID, and no token.
func (m *model) read(g uint8, k keys) {
	switch {
	case m.call.kind == get:
		m.get(k)
	case m.run.table[g].broken:
		m.fail("reads, and is broken")
	case m.call.reads[m.run.at].scan:
		m.beginPage(g, k)
	case m.from.locked()&k == 0:
		m.enter(g, k)
	}
}

func (m *model) get(k keys) {
	if m.from.intents&k == 0 || m.planted("a linearizable Get passes an intent") {
		t, r := m.fork()
		r.got.copyFrom(&t.values, k)
		r.saw, r.succeeded = k, true
		t.end(r)
		m.step("reads")
	}
}

// enter puts single keys into the table, under their shards' locks. If there is no intent, it reads
// in the same step: a write in between would only break the run.
func (m *model) enter(g uint8, k keys) {
	t, r := m.fork()
	e := r.open(g)
	if m.planted("a read of an absent key is not entered") {
		e.keys |= k & t.values.present()
	} else {
		e.keys |= k
	}
	r.phase, r.request = waiting, request{group: g, keys: k, token: e.token}
	if m.readWaits(k) {
		m.step("enters the table, and waits for an intent")
		return
	}
	m.answerKeys(t, r)
	m.step("reads")
}

func (m *model) readWaits(k keys) bool {
	switch {
	case m.planted("a read passes an intent") && m.call.kind == transaction,
		m.planted("a cut passes an intent") && m.call.kind == snapshot:
		return false
	case m.planted("a read of an absent key passes an intent"):
		k &= m.from.values.present()
	}
	return m.from.intents&k != 0
}

// readAfterWait answers only if the very entry that the read has entered is intact.
func (m *model) readAfterWait() {
	q := m.run.request
	if m.readWaits(q.keys) {
		return
	}
	if m.planted("a read looks its run up again after it has read") {
		q.token = m.run.table[q.group].token
	}
	if q.token == 0 || !m.intact(q.group, q.token) {
		m.fail("has waited, and is broken")
		return
	}
	t, r := m.fork()
	r.request = q
	m.answerKeys(t, r)
	m.step("reads after its wait")
}

func (m *model) answerKeys(t *state, r *run) {
	q := r.request
	r.got.copyFrom(&t.values, q.keys)
	r.notes[q.token].single |= q.keys
	m.answered(t, r, q.keys)
}

// answered is the caller's part of a read that has covered some keys. After the last answer of a
// round, it checks the run under all other tokens. If the round had several requests it checks
// their tokens too, because their reads were not at the same moment. That is also the pin of a cut.
func (m *model) answered(t *state, r *run, covered keys) {
	q := r.request
	r.request = request{}
	r.notes[q.token].group = q.group
	r.todo &^= q.keys
	r.left &^= covered
	r.fresh |= covered
	r.answers++
	r.phase = reading
	if r.todo != 0 {
		return
	}
	r.phase, r.toCheck = checkingReads, r.allTokens()
	switch {
	case m.planted("a read does not check the other groups") && m.call.kind == transaction,
		m.planted("a cut takes one round") && m.call.kind == snapshot:
		r.toCheck = 0
	case r.answers > 1:
		if m.planted("parallel reads skip the token of the last answer") {
			r.toCheck &= r.toCheck - 1 // the answer to the first read has come last
		}
	case m.planted("a read does not check an older token of its own group"):
		r.toCheck &^= r.tokensFrom(q.group)
	default:
		r.toCheck &^= 1 << q.token
	}
	m.afterCheck(t, r)
}

// deliver gives the function what a round has read.
func (m *model) deliver(t *state, r *run) {
	r.saw |= r.fresh
	r.fresh, r.answers = 0, 0
	if r.left != 0 && !m.call.reads[r.at].limit {
		r.phase, r.todo = reading, r.left
		return
	}
	r.at, r.left = r.at+1, 0
	m.nextRead(t, r)
}
