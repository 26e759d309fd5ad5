package isolation

const (
	maxCalls  = 4
	numGroups = 3
	maxTokens = 5 // for each run; enough for two faults
)

// token counts from 1 within a run, so no two are equal. 0 is none.
type token uint8

// tokens is a set of tokens.
type tokens uint8

// entry is what a primary's conflict table has under the ID of a run.
type entry struct {
	token  token
	keys   keys // single keys, and the ranges of finished pages
	broken bool
}

// note is what the caller has read under one token.
type note struct {
	single, ranged keys
	group          uint8 // only defects go by it
}

// request is the read that a primary is serving, or the write.
type request struct {
	group uint8
	keys  keys
	token token // of the entry that the read has entered
	// Only for a page.
	stage   uint8 // an index into model.pageStages
	entered bool  // keys is in the table as a range
	hit     keys  // the nearest key that a write has hit since then
	covered keys  // the range up to the last key of the page
}

type phase uint8

const (
	reading       phase = iota // the caller sends a read
	waiting                    // a read of single keys waits for intents
	paging                     // a primary reads a page
	checkingReads              // before the function gets what was read
	checkingEarly              // before the writes; only with defects
	writing                    // the caller sends a prepare, or a commit with operations
	committing                 // that commit has passed the table, and holds its shards' locks
	preparing                  // likewise a prepare
	checkingLate               // after all prepares
	resolving
	done
)

// history is what counts of a call once it has ended.
type history struct {
	begun, succeeded bool
	early            bool  // it has read what a failover may drop, and nothing of another group
	behind           bool  // a plain read has shown its function less than it had read early
	after            uint8 // the calls that had ended when it began
	saw              keys  // what the function has got
	got              values
}

// run is a call in progress, with all that the primaries keep for it.
type run struct {
	history
	phase phase
	todo  keys // what this round of requests has yet to read, prepare or resolve

	at      uint8 // an index into call.reads
	left    keys  // what no page of that read has covered yet
	fresh   keys  // read in this round, and not yet given to the function
	answers uint8 // in this round
	notes   [maxTokens + 1]note
	toCheck tokens

	request  request
	drawn    token
	table    [numGroups]entry
	prepared keys // its stored intents
}

// tokensWith returns the tokens under which the run has read something, and whose notes match.
func (r *run) tokensWith(match func(note) bool) (ts tokens) {
	for t, n := range r.notes {
		if n.single|n.ranged != 0 && match(n) {
			ts |= 1 << t
		}
	}
	return ts
}

func (r *run) allTokens() tokens { return r.tokensWith(func(note) bool { return true }) }

func (r *run) tokensFrom(g uint8) tokens {
	return r.tokensWith(func(n note) bool { return n.group == g })
}

// open returns the entry of the run in a group. The primary draws a token if the ID is new to it.
func (r *run) open(g uint8) *entry {
	e := &r.table[g]
	if e.token == 0 {
		r.drawn++
		e.token = r.drawn
	}
	return e
}

type state struct {
	values  values
	intents keys // as the conflict tables know them
	split   bool
	faults  uint8
	runs    [maxCalls]run
}

var (
	beforeSplit = [numGroups]keys{x | z, y}
	afterSplit  = [numGroups]keys{x, y, z}
)

func (s *state) keysOf(g uint8) keys {
	if s.split {
		return afterSplit[g]
	}
	return beforeSplit[g]
}

// groupOf returns the group of the first key of k.
func (s *state) groupOf(k keys) (g uint8) {
	for s.keysOf(g)&k.first() == 0 {
		g++
	}
	return g
}

func (s *state) inOneGroup(k keys) bool { return k&^s.keysOf(s.groupOf(k)) == 0 }

// locked returns the keys whose shards a write has locked.
func (s *state) locked() (k keys) {
	for i := range s.runs {
		if r := &s.runs[i]; r.phase == committing || r.phase == preparing {
			k |= r.request.keys
		}
	}
	return k
}

// end drops all that is kept for a run, but its history.
func (s *state) end(r *run) {
	s.intents &^= r.prepared
	r.got.set(^r.saw, absent)
	*r = run{history: r.history, phase: done}
}
