package additions

import "github.com/hessonite/kv/internal/testing/check/explore"

// What the counter may hold. Each transaction adds 1.
const (
	text    = -2
	absent  = -1
	largest = 7
	small   = largest - calls // below this, all additions together fit
	calls   = 3
)

type expiry uint8

const (
	never expiry = iota
	later
	over // the entry is still stored
)

type phase uint8

const (
	idle phase = iota
	asking
	prepared
	decided
	ended
)

type call struct {
	phase   phase
	direct  bool  // it commits in one step
	expires bool  // it asks for an expiry
	alone   bool  // its intent excludes all others
	young   bool  // it has begun while the read waited
	after   uint8 // the calls that were decided when it began
	entry   uint8 // state.entry at its prepare
	expiry  expiry
}

type readPhase uint8

const (
	unread   readPhase = iota
	hasty              // it has found no addition, and looks without holding any off
	waiting            // for the prepared additions to end
	steady             // it holds off additions, and looks
	lookedAt           // it was hasty, and has yet to check that no addition has come
	answered
)

type state struct {
	value  int8
	expiry expiry
	entry  uint8 // rises when the key is set or deleted
	calls  [calls]call
	// These are sets of calls.
	committed, applied, seen uint8

	written bool // the plain write has happened
	read    readPhase
	came    bool // an addition was prepared since the read began
	broken  uint8
}

const (
	cannotApply uint8 = iota + 1
	otherEntry
	outOfOrder
	starved
)

var rules = [...]string{
	cannotApply: "a prepared addition cannot be applied",
	otherEntry:  "an addition meets another entry than it was prepared on",
	outOfOrder:  "a read shows an addition without an earlier one",
	starved:     "a younger call passes the read",
}

// model yields the steps from one state at a time.
type model struct {
	defect string
	from   *state
	yield  func(*state, explore.Step)
}

// search visits all states. defect is "", or the name of one to plant.
func search(defect string) explore.Result {
	m := &model{defect: defect}
	return explore.Search(explore.Model[state]{Start: state{value: absent}, Next: m.next,
		Broken: func(s *state) string { return rules[s.broken] }})
}

func (m *model) planted(defect string) bool { return m.defect == defect }

// step yields the state that change makes.
func (m *model) step(who, what string, change func(*state)) {
	t := *m.from
	change(&t)
	m.yield(&t, explore.Step{Who: who, What: what})
}

func (m *model) next(s *state, yield func(*state, explore.Step)) {
	m.from, m.yield = s, yield
	for i := range s.calls {
		m.callSteps(i)
	}
	m.storeSteps()
	m.readSteps()
}

// intents reports whether any call is prepared, and whether one of them excludes all others.
func (s *state) intents() (some, alone bool) {
	for _, c := range s.calls {
		if c.phase == prepared || c.phase == decided {
			some, alone = true, alone || c.alone
		}
	}
	return some, alone
}

// storeSteps are those of the plain write, and of time.
func (m *model) storeSteps() {
	s := m.from
	held, _ := s.intents()
	if !s.written && (!held || m.planted("a write passes additions")) {
		for _, value := range []int8{text, small - 1, largest - 1} {
			for _, e := range []expiry{never, later} {
				m.step("writer", "sets the key", func(t *state) {
					t.value = value
					t.expiry = e
					t.written = true
					t.entry++
				})
			}
		}
	}
	if s.expiry == later {
		m.step("clock", "passes the expiry", func(t *state) { t.expiry = over })
	}
	if s.expiry == over && (!held || m.planted("expiry passes additions")) {
		m.step("primary", "deletes the expired entry", (*state).expire)
	}
}

func (s *state) expire() {
	s.value, s.expiry = absent, never
	s.entry++
}
