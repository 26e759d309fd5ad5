package isolation

import "github.com/hessonite/kv/internal/testing/check/explore"

type localPhase uint8

const (
	running     localPhase = iota
	registering            // a read that has fetched first; only with a defect
	adopting               // the adoption waits for the commit point
	sending                // the commit is on its way
	answering              // its answer waits for the commit point
	prepared               // a write across groups waits for its intent to be committed
	decided                // it has yet to resolve that
	ended
)

// localRun is a call of the local model.
type localRun struct {
	history
	phase localPhase
	at    uint8 // an index into call.reads

	registered keys // at the copy
	brokenHere bool
	outdated   bool // the copy's link or view has changed
	left       bool // it reads at the primaries
	checked    bool // a primary has confirmed what it has read

	adopted keys // what its tokens stand for
	broken  bool

	owes      uint8 // the last entry that it has read early at the primary, or 0
	termEnded bool  // since that read
	shown     uint8 // the last entry that it has read early anywhere, also if it has paid since
	lagged    bool  // its node has noted a read that lags

	awaits  uint8 // the entry that it waits for
	dropped bool  // a failover has dropped that
	refused bool  // what the answer will be
	resent  bool
	stray   bool // an earlier try of the commit is still on its way
}

// pending returns the keys that the run has read at the copy, and that no primary has adopted.
func (r *localRun) pending() keys { return r.saw &^ r.adopted }

// step yields a step of the present call.
func (m *localModel) step(what string, change func(t *localState, r *localRun)) {
	m.to = *m.from
	r := &m.to.runs[m.index]
	if !r.begun {
		r.begun = true
		for i := range m.calls {
			if m.to.runs[i].phase == ended {
				r.after |= 1 << i
			}
		}
	}
	change(&m.to, r)
	m.yield(&m.to, explore.Step{Who: m.call.name, What: what})
}

// end ends a run. One that fails before its adoption may have seen a state from before its call.
func (r *localRun) end(succeeded bool) {
	r.succeeded = succeeded
	if !succeeded && !r.checked {
		r.after = 0
	}
	r.got.set(^r.saw, absent)
	*r = localRun{history: r.history, phase: ended, stray: r.stray}
}

func (m *localModel) fail(what string) {
	m.step(what, func(_ *localState, r *localRun) { r.end(false) })
}

func (m *localModel) callSteps() {
	s, r := m.from, m.run
	if r.stray {
		m.commit(true)
	}
	switch {
	case r.phase == ended || r.awaits > s.commit:
	case r.phase == running && len(m.call.reads) == 0:
		m.write()
	case r.phase == running:
		m.runSteps()
	case r.phase == registering:
		m.step("registers its read", m.deliver)
	case r.phase == sending:
		m.commit(false)
		m.resend("resends its commit, whose first try is delayed", true)
	case r.phase == decided:
		m.step("resolves", func(t *localState, r *localRun) {
			k := m.call.writes() & (x | z)
			t.intents &^= k
			m.store(t, k)
			r.phase, r.awaits = answering, t.end
		})
	case r.dropped:
		m.afterDrop()
	case r.phase == adopting:
		m.step("is adopted", func(_ *localState, r *localRun) {
			r.phase = running
			r.awaits = 0
			r.checked = true
		})
	case r.phase == prepared:
		m.decide()
	default:
		m.step("gets its answer", func(_ *localState, r *localRun) { r.end(!r.refused) })
		m.resend("resends its commit, whose answer is lost", false)
	}
}

// runSteps are those of a transaction that reads. It may be adopted at any moment, and then read on
// at the copy or at the primaries.
func (m *localModel) runSteps() {
	s, r := m.from, m.run
	if r.pending() != 0 {
		m.adopt()
	}
	if r.owes > 0 {
		m.pay()
	}
	switch {
	case int(r.at) < len(m.call.reads) && m.call.reads[r.at].plain:
		m.readPlain(m.call.reads[r.at].keys)
	case int(r.at) < len(m.call.reads):
		k := m.call.reads[r.at].keys
		if !r.left {
			m.readCopy(k)
		}
		if r.pending() == 0 || m.planted("a run reads at a primary without an adoption") {
			m.readPrimary(k)
		}
	case r.lagged && m.hasReadEarly():
		m.fail("has read early, and finds that a read has lagged")
	case m.call.writes() != 0:
		paid := r.owes == 0 || m.planted("a run commits in another group with a debt")
		if (r.pending() == 0 && paid) || m.call.writes()&^s.logged() == 0 {
			m.step("sends its commit", func(_ *localState, r *localRun) { r.phase = sending })
		}
	case r.owes > 0 && !m.planted("a run that writes nothing does not pay"):
	case r.pending() == 0 || m.planted("a run that writes nothing is not adopted"):
		m.step("returns", func(_ *localState, r *localRun) { r.end(true) })
	}
}

func (m *localModel) readCopy(k keys) {
	r, c := m.run, &m.from.copy
	unsettled := false
	for n := range numKeys {
		unsettled = unsettled || (k.has(n) && c.changedAt[n] > c.known)
	}
	switch {
	case unsettled && !m.early && !m.planted("a read passes the commit point"):
	case k&y != 0 || k&z != 0 && c.split || c.doubts || r.outdated:
	case c.intents&k != 0 && !m.planted("a local read passes an intent"):
	case r.brokenHere:
		m.fail("is broken at its copy")
	case m.planted("a local read is fetched before it is registered"):
		m.step("fetches from the copy", func(t *localState, r *localRun) {
			r.got.copyFrom(&t.copy.values, k)
			r.phase = registering
		})
	default:
		m.step("reads the copy", func(t *localState, r *localRun) {
			r.got.copyFrom(&t.copy.values, k)
			r.early = r.early || (unsettled && m.early)
			if unsettled {
				r.shown = t.copy.at
			}
			m.deliver(t, r)
		})
	}
}

func (m *localModel) deliver(_ *localState, r *localRun) {
	k := m.call.reads[r.at].keys
	r.phase = running
	r.at++
	r.checked = false
	r.registered, r.saw = r.registered|k, r.saw|k
}

// readPrimary is a read as the first model has it: it waits for intents and for the commit point,
// and checks all earlier reads. An early one need not wait for the commit point, as long as the run
// stays in the first group.
func (m *localModel) readPrimary(k keys) {
	s := m.from
	spans := (m.run.saw|k)&^s.logged() != 0
	uncommitted := s.uncommitted()&k != 0
	switch {
	case m.run.broken:
		m.fail("reads at a primary, and is broken")
	case s.intents&k != 0, uncommitted && (spans || !m.early):
	case spans && m.run.owes > 0 && !m.planted("a run reads a second group with a debt"):
	default:
		m.step("reads at a primary", func(t *localState, r *localRun) {
			if uncommitted {
				r.owes, r.shown = t.end, t.end
			}
			r.early = (r.early || uncommitted) && !spans
			r.got.copyFrom(&t.values, k)
			r.at++
			r.left = true
			r.checked = r.pending() == 0
			r.adopted, r.saw = r.adopted|k, r.saw|k
			r.registered = 0
			r.brokenHere = false
			r.outdated = false
		})
	}
}

// readPlain is a default read of the function. It waits for the changes to its keys, or else it
// lags: the disk takes too long, and the read shows what is committed.
func (m *localModel) readPlain(k keys) {
	if m.from.uncommitted()&k == 0 {
		m.step("reads through its node", func(_ *localState, r *localRun) { r.at++ })
		return
	}
	m.step("reads through its node, and lags", func(t *localState, r *localRun) {
		r.at++
		for lsn := t.commit + 1; lsn <= r.shown; lsn++ {
			r.behind = r.behind || t.log[lsn].changed&k != 0
		}
		switch {
		case m.planted("a read that lags breaks no run"):
		case m.planted("a read that lags breaks only the runs at the primary"):
			r.broken = r.broken || r.adopted != 0
		default:
			r.lagged = true
		}
	})
}

// hasReadEarly reports whether a read that lags may have shown the function less than its run has.
func (m *localModel) hasReadEarly() bool {
	if m.planted("a run that has paid ignores a read that has lagged") {
		return m.run.owes > 0 || m.run.pending() != 0
	}
	return m.run.shown > 0
}

// pay is the wait for what a run has read early at the primary.
func (m *localModel) pay() {
	switch r := m.run; {
	case r.termEnded:
		m.fail("finds that the term of its debt has ended")
	case r.owes <= m.from.commit:
		m.step("has paid", func(_ *localState, r *localRun) { r.owes = 0 })
	}
}

// compare reads again what a run has read at the copy. It reports whether the primary has to wait
// first, and whether all is equal.
func (m *localModel) compare(k keys) (waits, equal bool) {
	s, r := m.from, m.run
	if m.planted("an adoption skips slots that have left") {
		k &= s.logged()
	}
	var now, then values
	now.copyFrom(&s.values, k)
	then.copyFrom(&r.got, k)
	return s.intents&k != 0 && !m.planted("an adoption passes an intent"),
		k&^s.logged() == 0 && (now == then || m.planted("an adoption compares nothing")) &&
			(!r.broken || m.planted("an adoption does not check the earlier ones"))
}

func (m *localModel) adopt() {
	switch waits, equal := m.compare(m.run.pending()); {
	case waits:
	case !equal:
		m.fail("fails its adoption")
	default:
		m.step("passes the comparison", func(t *localState, r *localRun) {
			r.phase, r.adopted = adopting, r.saw
			r.broken = false
			if !m.planted("an adoption does not wait for the commit point") {
				r.awaits = t.end
			}
		})
	}
}
