package commit

// homeSteps are those of the primary that serves the home slot.
func (m *model) homeSteps() {
	i := m.from.homeGroup()
	if m.from.lastSent {
		m.commitLast(i)
	}
	// A caller that gave up before any copy had arrived knew that none would.
	if m.from.last == 0 && (m.from.caller == committing || m.from.arrived) {
		m.commit(i)
	}
	m.ask(i)
	m.sweep(i)
	m.finish(i)
}

// commit looks for the receipt first, because the request may be a repeat, or follow an abort.
func (m *model) commit(i int) {
	t := m.fork()
	t.arrived = true
	switch h := t.groups[i].end(); {
	case h.receipt == success:
		t.answer(i, answers{outcomes: committed, covered: m.coveredBefore(i)}, false)
		m.step("home", "answers a repeated commit")
	case h.receipt == refusal && !m.planted("a commit renames its receipt"),
		h.cutoff && m.planted("too old counts as refused"):
		t.answer(i, answers{outcomes: refused}, false)
		m.step("home", "refuses the commit")
	case h.cutoff && !m.planted("a commit ignores the cutoff"):
		m.step("home", "finds the commit too old, and leaves it unconfirmed")
	case m.mayAppend(i, home):
		here := t.writable(i)
		h.apply(here)
		h.receipt, h.decision = success, m.needsDecision(i)
		t.groups[i].append(h)
		t.answer(i, answers{outcomes: committed, covered: here}, false)
		m.step("home", "commits")
	}
}

// needsDecision reports whether the commit entry leaves an intent, whose primary may ask later.
func (m *model) needsDecision(i int) bool {
	if m.planted("held slots need no decision") {
		return m.from.groups[i].slots != m.all
	}
	return m.from.writable(i) != m.all && !m.planted("the receipt is the only decision")
}

// coveredBefore returns what the answer to a repeated commit may call covered. Without a decision
// no intent is left. With one, the home does not know which slots were held at the first commit.
func (m *model) coveredBefore(i int) slots {
	switch {
	case !m.from.groups[i].end().decision:
		return m.all
	case m.planted("a repeated commit covers the slots that are writable now"):
		return m.from.writable(i)
	}
	return 0
}

// ask answers a primary that wants to end an intent, or the caller of a last agent. A late question
// can arrive at any time, but only an intent makes sure that one comes.
func (m *model) ask(i int) {
	t := m.fork()
	early := m.planted("an outcome is told before its commit point")
	outcome, what := aborted, "answers an ask with abort"
	if t.last != 0 {
		outcome |= refused
	}
	switch h := t.groups[i].end(); {
	case h.decision && !m.planted("an ask ignores the decision"), h.receipt == success:
		outcome, what = committed, "answers an ask with commit"
	case h.cutoff:
		if !m.planted("forgotten counts as refused") {
			outcome = aborted
		}
		early = early || m.planted("an abort by the cutoff does not wait")
	case h.receipt == refusal || m.planted("an abort leaves no receipt"):
	case m.mayAppend(i, home):
		h.receipt = refusal
		t.groups[i].append(h)
	default:
		return
	}
	t.answer(i, answers{outcomes: outcome}, early)
	intents := t.groups[0].end().intents | t.groups[1].end().intents | t.groups[2].end().intents
	if intents != 0 && !m.planted("nobody asks") {
		m.heal("home", what)
	} else {
		m.step("home", what)
	}
}

// sweep drops the receipt, and raises the cutoff above the ID.
func (m *model) sweep(i int) {
	h := m.from.groups[i].end()
	if m.mayAppend(i, home) && (!h.cutoff || h.receipt != noReceipt) {
		h.cutoff, h.receipt = true, noReceipt
		m.fork().groups[i].append(h)
		m.step("home", "sweeps receipts")
	}
}

// finish sends the resolves of a decision, and deletes it when they have covered every slot.
func (m *model) finish(i int) {
	h := m.from.groups[i].end()
	if !h.decision {
		return
	}
	m.fork().answer(i, answers{outcomes: committed}, m.planted("the finisher does not wait"))
	m.heal("home", "sends the resolves of an old decision")
	done := m.resolved() || m.from.told(committed) && m.planted("a decision is deleted early")
	if !done || !m.mayAppend(i, home) {
		return
	}
	h.decision = false
	if m.from.caller == saidNil {
		m.fork().groups[i].append(h)
		m.step("home", "deletes the decision for the caller")
	}
	if !h.cutoff && !m.planted("the finisher leaves no receipt") {
		h.receipt = success
	}
	m.fork().groups[i].append(h)
	m.heal("home", "deletes the decision")
}

// resolved reports whether resolves have covered all slots that had intents.
func (m *model) resolved() bool { return m.from.sent.covered|m.from.last == m.all }
