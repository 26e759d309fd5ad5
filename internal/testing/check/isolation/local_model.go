package isolation

import "github.com/hessonite/kv/internal/testing/check/explore"

// maxLog is enough for three calls, each with two entries.
const maxLog = 7

const fellBehind = "an outcome rests on a plain read that has shown less than the run had seen"

// logEntry is an entry of the first group's log, with the state that it leaves.
type logEntry struct {
	values  values
	intents keys
	changed keys
	split   bool  // the primary had stopped serving z when it sent the entry
	receipt uint8 // 1 + the index of the call whose outcome it stores, or 0
	refused bool  // that outcome
}

// replica is the copy of the first group on the host of the local runs.
type replica struct {
	values    values
	intents   keys
	changedAt [numKeys]uint8
	at, known uint8 // how far it has applied the log, and the commit point that it knows
	orphan    bool  // it follows a primary that was replaced
	doubts    bool  // its primary has reported that it does not serve all slots of the copy's view
	split     bool  // its view shows the split
}

type localState struct {
	values      values // with the entries that are not committed
	intents     keys
	log         [maxLog]logEntry
	end, commit uint8
	copy        replica
	split       bool
	faults      uint8
	runs        [3]localRun
}

// logged returns the keys of the first group.
func (s *localState) logged() keys {
	if s.split {
		return x
	}
	return x | z
}

// uncommitted returns the keys with a change above the commit point.
func (s *localState) uncommitted() (k keys) {
	for _, e := range s.log[s.commit+1 : s.end+1] {
		k |= e.changed
	}
	return k
}

// append logs the present state of the first group.
func (s *localState) append(changed keys) *logEntry {
	s.end++
	e := &s.log[s.end]
	*e = logEntry{intents: s.intents & s.logged(), changed: changed, split: s.split}
	e.values.copyFrom(&s.values, s.logged())
	return e
}

// localModel has local runs beside calls at the primaries. The package's documentation describes
// it.
type localModel struct {
	world
	calls      []call
	defect     string
	start      values
	allSucceed bool

	from  *localState
	to    localState
	yield func(*localState, explore.Step)
	index int
	call  *call
	run   *localRun // in from
}

// searchLocal is search for calls whose transactions begin at the copy.
func searchLocal(w world, calls []call, defect string) explore.Result {
	m := &localModel{world: w, calls: calls, defect: defect}
	m.start.set(allKeys&^w.absent, initial)
	start := localState{values: m.start}
	start.log[0].values.copyFrom(&m.start, x|z)
	start.copy.values = start.log[0].values
	r := explore.Search(explore.Model[localState]{Start: start, Next: m.next, Broken: m.broken})
	if r.Broken == "" && !m.allSucceed {
		r.Broken = "no history lets all calls succeed, so the model is too strict"
	}
	return r
}

func (m *localModel) planted(defect string) bool { return m.defect == defect }

func (m *localModel) broken(s *localState) string {
	o := outcome{calls: m.calls, final: s.values}
	for i := range m.calls {
		if s.runs[i].phase != ended || s.commit != s.end {
			return ""
		}
		h := s.runs[i].history
		if h.behind && h.succeeded {
			return fellBehind
		}
		if h.early && !h.succeeded && s.faults > 0 && m.faults&failovers != 0 {
			h.saw, h.got = 0, values{} // the worlds without a failover judge what such runs see
		}
		o.histories[i] = h
	}
	m.allSucceed = m.allSucceed || o.allSucceeded()
	if !o.serial(0, m.start) {
		return notSerial
	}
	return ""
}

func (m *localModel) next(s *localState, yield func(*localState, explore.Step)) {
	m.from, m.yield = s, yield
	for i := range m.calls {
		m.index = i
		m.call = &m.calls[i]
		m.run = &s.runs[i]
		m.callSteps()
	}
	if s.commit < s.end {
		m.event("the primary", "commits an entry", func(t *localState) { t.commit++ })
	}
	m.copySteps()
	if s.faults < m.maxFaults && m.faults&failovers != 0 {
		m.event("the primary", "fails over", m.failOver)
	}
	if s.faults < m.maxFaults && m.faults&splits != 0 && !s.split && s.commit == s.end {
		m.event("the primary", "splits", func(t *localState) {
			t.split = true
			t.forgetRuns()
		})
	}
}

// event yields a step that is of no call.
func (m *localModel) event(who, what string, change func(*localState)) {
	m.to = *m.from
	change(&m.to)
	m.yield(&m.to, explore.Step{Who: who, What: what})
}

// copySteps are never forced, so the copy may lag for any time, or be cut off for good.
func (m *localModel) copySteps() {
	s, c := m.from, &m.from.copy
	if s.split && !c.split {
		m.event("the copy", "learns of the split", func(t *localState) {
			t.copy.split, t.copy.doubts = true, false
			t.outdateRuns(!m.planted("a run goes on in another view"))
		})
	}
	if c.orphan {
		m.event("the copy", "syncs with the new primary", m.sync)
		return
	}
	if c.at < s.end {
		m.event("the copy", "applies an entry", m.apply)
	}
	m.event("the copy", "learns the commit point", func(t *localState) { t.copy.known = t.commit })
}

func (m *localModel) apply(t *localState) {
	c := &t.copy
	c.at++
	e := &t.log[c.at]
	hit, changed := e.changed|e.intents&^c.intents, e.changed
	switch {
	case m.planted("a record breaks no local run"):
		hit &^= e.changed
	case m.planted("an intent breaks no local run"):
		hit = e.changed
	case m.planted("the copy forgets an uncommitted deletion"):
		changed &= e.values.present()
	}
	for i := range m.calls {
		r := &t.runs[i]
		r.brokenHere = r.brokenHere || r.registered&hit != 0
	}
	for n := range numKeys {
		if changed.has(n) {
			c.changedAt[n] = c.at
		}
	}
	c.values.copyFrom(&e.values, e.changed)
	c.intents = c.intents&^x | e.intents&x
	if !e.split {
		c.intents = e.intents
	}
	c.doubts = e.split && !c.split && !m.planted("the copy goes by its own view alone")
}

// sync gives the copy all that the new primary has. It cannot tell what of that is committed.
func (m *localModel) sync(t *localState) {
	c := &t.copy
	*c = replica{at: t.end, intents: t.intents & t.logged(), split: c.split,
		doubts: t.split && !c.split}
	c.values.copyFrom(&t.values, t.logged())
	if !m.planted("what a sync brings counts as committed") {
		c.changedAt = [numKeys]uint8{t.end, t.end, t.end}
	}
	if m.planted("the copy looks for no intents after a sync") {
		c.intents = 0
	}
	t.outdateRuns(!m.planted("a run goes on after a sync"))
}

// outdateRuns ends the local reads of the runs that have made some.
func (s *localState) outdateRuns(really bool) {
	for i := range s.runs {
		if r := &s.runs[i]; really && r.registered != 0 {
			r.outdated = true
		}
	}
}

// failOver drops the entries above the commit point. The copy may have them.
func (m *localModel) failOver(t *localState) {
	last := &t.log[t.commit]
	t.values.copyFrom(&last.values, t.logged())
	t.intents = t.intents&^t.logged() | last.intents&t.logged()
	clear(t.log[t.commit+1:])
	t.end, t.copy.orphan = t.commit, true
	for i := range m.calls {
		r := &t.runs[i]
		if r.awaits > t.end {
			r.awaits, r.dropped = 0, true
		}
		r.termEnded = r.owes > 0 && !m.planted("a debt is paid in a later term")
	}
	t.forgetRuns()
}

// forgetRuns is what each fault does to the conflict table.
func (s *localState) forgetRuns() {
	s.faults++
	for i := range s.runs {
		r := &s.runs[i]
		r.broken = r.broken || r.adopted != 0
	}
}
