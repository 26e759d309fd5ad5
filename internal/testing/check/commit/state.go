package commit

// slots is a set of slots.
type slots uint8

const (
	home slots = 1 << iota
	second
	third
)

type receipt uint8

const (
	noReceipt receipt = iota
	success
	refusal
)

// store is what a group has stored about the transaction, after some entry of its log.
type store struct {
	intents, applied slots
	twice            bool // a slot has applied the transaction again
	// The rest lies in the home slot.
	receipt  receipt
	decision bool
	cutoff   bool // the ID is so old that its receipt may have been swept
}

// apply turns the intents of some slots into records.
func (s *store) apply(in slots) {
	in &= s.intents
	s.twice = s.twice || s.applied&in != 0
	s.intents &^= in
	s.applied |= in
}

// only returns the part that belongs to some slots.
func (s store) only(in slots) store {
	if in&home == 0 {
		s.receipt = noReceipt
		s.decision = false
		s.cutoff = false
	}
	s.intents &= in
	s.applied &= in
	return s
}

// answers is a set of answers. Nobody takes one back, so it does not matter who has heard it.
type answers struct {
	prepared slots // these have their intents
	covered  slots // these have resolved their intents after a commit
	outcomes outcomes
}

type outcomes uint8

const (
	committed outcomes = 1 << iota // to a commit or an ask; resolves may follow
	aborted                        // to an ask, or by the caller itself; aborts may follow
	refused                        // to the caller, which may run its function again
)

func (a *answers) add(b answers) {
	*a = answers{a.prepared | b.prepared, a.covered | b.covered, a.outcomes | b.outcomes}
}

func (a answers) without(b answers) answers {
	return answers{a.prepared &^ b.prepared, a.covered &^ b.covered, a.outcomes &^ b.outcomes}
}

// maxPending is the most entries that a log can have beyond its commit point.
const maxPending = 3

type group struct {
	slots   slots
	pending uint8
	log     [maxPending + 1]store   // log[0] is at the commit point, log[pending] at the end
	waiting [maxPending + 1]answers // go out when the commit point reaches that entry
}

func (g *group) end() store { return g.log[g.pending] }

func (g *group) append(s store) {
	g.pending++
	g.log[g.pending] = s
}

type callerPhase uint8

const (
	preparing  callerPhase = iota
	committing             // it has sent commit, and repeats that; after a last agent's, it asks
	saidNil
	saidNo // it has reported that the transaction has not happened
)

type state struct {
	groups   [3]group // the last has no slots until a split
	prepares uint8    // on their way; bit n is the prepare for the set of slots n
	sent     answers
	caller   callerPhase
	last     slots // whose operations the commit brings; they have no intents
	lastSent bool  // that commit is on its way
	arrived  bool  // a copy of the commit has reached the home
	decided  bool  // a receipt of success or a decision has passed the commit point
	held     slots // by a split
	failures uint8
	bare     slots // a deposed primary lives on, and has no intents for these; only for a defect
}

func (s *state) told(o outcomes) bool { return s.sent.outcomes&o != 0 }

// sendPrepares divides slots by their present groups, and sends a prepare to each.
func (s *state) sendPrepares(in slots) {
	for i := range s.groups {
		if part := in & s.groups[i].slots; part != 0 {
			s.prepares |= 1 << part
		}
	}
}

// homeGroup returns the index of the group that has the home slot.
func (s *state) homeGroup() int {
	i := 0
	for s.groups[i].slots&home == 0 {
		i++
	}
	return i
}

func (s *state) writable(i int) slots { return s.groups[i].slots &^ s.held }

// unsent returns the part of a that group i has neither sent nor waiting.
func (s *state) unsent(i int, a answers) answers {
	for _, w := range s.groups[i].waiting {
		a = a.without(w)
	}
	return a.without(s.sent)
}

// answer sends a when the commit point of group i reaches the present end of its log. Only defects
// answer early.
func (s *state) answer(i int, a answers, early bool) {
	if g := &s.groups[i]; g.pending == 0 || early {
		s.sent.add(a)
	} else {
		g.waiting[g.pending].add(s.unsent(i, a))
	}
}
