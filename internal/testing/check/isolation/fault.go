package isolation

import "github.com/hessonite/kv/internal/testing/check/explore"

// faults is a set of the things that may happen to a primary.
type faults uint8

const (
	failovers  faults = 1 << iota // or hand-overs, or splits that are withdrawn
	forgetting                    // of one run, which was silent or broken
	splits
	resending // of a commit that carries an adoption; only in the model of local runs
)

func (m *model) faultSteps() {
	if m.from.faults == m.maxFaults {
		return
	}
	for g := range uint8(numGroups) {
		if m.from.locked()&m.from.keysOf(g) != 0 {
			continue // the write ends first, or has not happened
		}
		if m.faults&failovers != 0 {
			m.failOver(g)
		}
		if m.faults&forgetting != 0 {
			m.forget(g)
		}
		if m.faults&splits != 0 && g == 0 && !m.from.split {
			m.split()
		}
	}
}

// fault yields m.to, unless the fault has changed nothing and is better spent later.
func (m *model) fault(what string) {
	if m.to != *m.from {
		m.to.faults++
		m.yield(&m.to, explore.Step{Who: "a primary", What: what})
	}
}

func (s *state) forgetAll(g uint8) {
	for i := range s.runs {
		s.runs[i].table[g] = entry{}
	}
}

func (m *model) failOver(g uint8) {
	m.to = *m.from
	m.to.forgetAll(g)
	if m.planted("a new primary loads no intents") {
		m.to.intents &^= m.to.keysOf(g)
	}
	m.fault("fails over")
}

// forget drops one run. A late copy of an earlier read may then make the run anew.
func (m *model) forget(g uint8) {
	for i := range m.calls {
		if m.from.runs[i].table[g].token == 0 {
			continue
		}
		m.to = *m.from
		m.to.runs[i].table[g] = entry{}
		m.fault("forgets a run")
		m.to.faults--
		m.to.runs[i].open(g)
		m.fault("forgets a run, and draws a new token for a late read")
	}
}

// split gives z to a new group. The old group forgets its runs too, because it no longer sees the
// writes to z.
func (m *model) split() {
	m.to = *m.from
	m.to.split = true
	if !m.planted("the old group keeps its runs in a split") {
		m.to.forgetAll(0)
	}
	if m.planted("the new group of a split loads no intents") {
		m.to.intents &^= z
	}
	m.fault("splits")
}
