package commit

// requestSteps are those of the primary of group i. A request names slots that were in one group
// when it was sent. Some of them may be held or gone when it arrives.
func (m *model) requestSteps(i int) {
	s := m.from
	for in := home; in <= m.all; in++ {
		together := in&^m.groups[0] == 0 || in&^m.groups[1] == 0
		if !together || in&s.writable(i) == 0 || in&s.last != 0 {
			continue
		}
		if s.prepares&(1<<in) != 0 {
			m.prepare(i, in)
		}
		if s.told(committed) {
			m.resolve(i, in)
		}
		if s.told(aborted) {
			m.abort(i, in&s.writable(i))
		}
	}
}

// prepare appends the intents of all its slots, or of none.
func (m *model) prepare(i int, in slots) {
	t := m.fork()
	if !m.planted("a prepare is sent again") {
		t.prepares &^= 1 << in
	}
	g := &t.groups[i]
	here, end := in&g.slots, g.end()
	switch {
	case here != in && !m.planted("a prepare ignores slots that have left"):
		t.sendPrepares(in)
		m.step(groupNames[i], "refuses a prepare, which the caller divides anew")
	case m.mayAppend(i, here) && end.intents&here == 0:
		end.intents |= here
		g.append(end)
		early := m.planted("a prepare is answered before its commit point")
		t.answer(i, answers{prepared: in}, early)
		m.step(groupNames[i], "prepares")
	}
}

// resolve applies the intents of the slots that it can write, and answers which those are. It
// appends an entry even if it finds no intent, because a deposed primary cannot commit that.
func (m *model) resolve(i int, in slots) {
	s := m.from
	here, end := in&s.writable(i), s.groups[i].end()
	a := answers{covered: here}
	switch {
	case m.planted("a resolve covers slots that have left"):
		a.covered = in &^ s.held
	case m.planted("a resolve covers held slots"):
		a.covered = in & s.groups[i].slots
	case m.planted("a deposed primary says that it has no intent") && in&^s.bare == 0:
		m.fork().sent.add(a)
		m.step(groupNames[i], "has a deposed primary, which answers a resolve")
	}
	// Further repeats would only fill the log.
	idle := end.intents&here == 0 && s.unsent(i, a) == answers{}
	if idle || !m.mayAppend(i, here) {
		return
	}
	t := m.fork()
	end.apply(here)
	t.groups[i].append(end)
	t.answer(i, a, m.planted("a resolve is answered before its commit point"))
	m.heal(groupNames[i], "resolves")
}

// abort drops intents. If it finds none it appends nothing, so nobody may rely on its answer: a
// late prepare can still follow. An ask ends that intent.
func (m *model) abort(i int, in slots) {
	if end := m.from.groups[i].end(); end.intents&in != 0 && m.mayAppend(i, in) {
		end.intents &^= in
		m.fork().groups[i].append(end)
		m.heal(groupNames[i], "drops intents")
	}
}
