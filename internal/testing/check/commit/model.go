package commit

import "github.com/hessonite/kv/internal/testing/check/explore"

// bounds say which states a search visits.
type bounds struct {
	groups    [2]slots // at the start
	leaving   slots    // what a split may take from one of them
	failovers uint8
	pending   uint8 // the most entries of a log beyond its commit point
	lastAgent bool  // the first group prepares nothing, unless it finds that slots have left
}

// model yields the steps from one state at a time.
type model struct {
	bounds
	defect string
	all    slots
	from   *state
	to     state
	yield  func(*state, explore.Step)
}

// search visits all states within b. defect is "", or the name of one to plant.
func search(b bounds, defect string) explore.Result {
	m := &model{bounds: b, defect: defect, all: b.groups[0] | b.groups[1]}
	var start state
	start.groups[0].slots, start.groups[1].slots = b.groups[0], b.groups[1]
	if b.lastAgent {
		start.last = b.groups[0]
	}
	start.sendPrepares(m.all &^ start.last)
	return explore.Search(explore.Model[state]{
		Start: start, Next: m.next, Broken: m.broken, AtRest: atRest,
	})
}

func (m *model) planted(defect string) bool { return m.defect == defect }

// fork begins a step. The caller changes the state that it returns, and calls step or heal.
func (m *model) fork() *state {
	m.to = *m.from
	return &m.to
}

func (m *model) step(who, what string) { m.yield(&m.to, explore.Step{Who: who, What: what}) }

// heal is step for what happens without the caller and without faults.
func (m *model) heal(who, what string) {
	m.yield(&m.to, explore.Step{Who: who, What: what, Heals: true})
}

var groupNames = [...]string{"first group", "second group", "new group"}

func (m *model) next(s *state, yield func(*state, explore.Step)) {
	m.from, m.yield = s, yield
	m.callerSteps()
	m.homeSteps()
	for i := range s.groups {
		if s.groups[i].slots != 0 {
			m.requestSteps(i)
			m.advance(i)
			m.failOver(i)
			m.split(i)
		}
	}
}

// mayAppend reports whether group i can append an entry for some slots now.
func (m *model) mayAppend(i int, in slots) bool {
	return m.from.groups[i].pending < m.pending && in&^m.from.writable(i) == 0
}

const (
	appliedTwice = "it is applied twice"
	undecided    = "it is applied without a decision"
	half         = "half of it is lost"
	denied       = "it has happened, and the caller says no"
	unreadable   = "the caller says nil, and it is not applied"
)

func (m *model) broken(s *state) string {
	var applied slots
	for i := range s.groups {
		g := &s.groups[i]
		safe, end := g.log[0], g.end()
		applied |= safe.applied
		switch {
		case end.twice:
			return appliedTwice
		// The home's group applies its part in the very entry that decides.
		case !s.decided && (safe.applied != 0 || end.applied != 0 && g.slots&home == 0):
			return undecided
		case s.decided && (safe.intents|safe.applied)&(end.intents|end.applied) != g.slots:
			return half
		}
	}
	switch {
	case s.caller == saidNo && s.decided:
		return denied
	case s.caller == saidNil && applied != m.all:
		return unreadable
	}
	return ""
}

func atRest(s *state) bool {
	for i := range s.groups {
		if g := &s.groups[i]; g.pending > 0 || g.log[0].intents != 0 || g.log[0].decision {
			return false
		}
	}
	return true
}
