package partitions

import "sync"

const (
	// maxKnown is how many covers are remembered. With more, all are forgotten.
	maxKnown = 1 << 15
	// maxQueued bounds each kind of work that waits. The scrub finds again what is left out.
	maxQueued = 1 << 14
)

// Set is safe for concurrent use. Sequence numbers are those of the database's transactions.
type Set struct {
	// Due holds a token if TakeBusy or TakeEmpty may have something.
	Due chan struct{}

	mu    sync.Mutex // taken alone
	known map[string]*cover
	// unsure is the last transaction that may have put a key under a cover that is not known.
	unsure uint64
	meter  meter

	busy   queue // may deserve a cover, or have entries under theirs
	shrunk queue // may be empty from a sequence number on
	empty  queue // were empty at a sequence number
}

type cover struct {
	born  uint64 // the last transaction that has put a key under it
	spare int    // so many keys can die before the partition may be empty
	from  []byte // the key of the index from which on entries may be left under it; nil: none is
}

type queue map[string]uint64

func (q queue) add(part []byte, seq uint64) {
	if old, has := q[string(part)]; has && old < seq || !has && len(q) < maxQueued {
		q[string(part)] = seq
	}
}

// New returns a set that knows no cover.
func New() *Set {
	return &Set{
		Due:   make(chan struct{}, 1),
		known: map[string]*cover{},
		busy:  queue{}, shrunk: queue{}, empty: queue{},
	}
}

// Wake leaves a token in Due if work waits.
func (s *Set) Wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wake()
}

func (s *Set) wake() {
	if len(s.busy)+len(s.empty) == 0 {
		return
	}
	select {
	case s.Due <- struct{}{}:
	default:
	}
}

// Changes notes that a transaction brings a key of a partition to life, or ends it. It reports
// whether the key's own entry has to follow.
func (s *Set) Changes(part []byte, lives bool, seq uint64) (own bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.known[string(part)]
	switch {
	case c == nil:
		if s.meter.count(part) {
			s.busy.add(part, 0)
			s.wake()
		}
		return true
	case lives:
		c.born = seq
		c.spare++
		return false
	}
	c.spare--
	if c.spare < 0 {
		s.shrunk.add(part, seq)
	}
	return c.from != nil
}

// Examine has the writer look at the entries of a partition.
func (s *Set) Examine(part []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy.add(part, 0)
	s.wake()
}

// TakeBusy returns a partition to look at, or nil. from is what Covered was told last, or nil.
func (s *Set) TakeBusy() (part, from []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.busy {
		delete(s.busy, name)
		if c := s.known[name]; c != nil {
			from = c.from
		}
		return []byte(name), from
	}
	return nil, nil
}

// Covered notes that a partition has a cover, and that a transaction removes so many entries under
// it. Further ones may follow from a key of the index on, unless that is nil.
func (s *Set) Covered(part []byte, entries int, from []byte, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.known[string(part)]
	if c == nil {
		if len(s.known) == maxKnown {
			s.forget(seq)
		}
		c = &cover{spare: -1}
		s.known[string(part)] = c
	}
	c.born, c.from = seq, from
	c.spare += entries
	if c.spare < 0 {
		s.shrunk.add(part, 0)
	}
	if from != nil {
		s.busy.add(part, 0)
	}
}

// Forget forgets all covers. No transaction after seq has relied on them.
func (s *Set) Forget(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(seq)
}

func (s *Set) forget(seq uint64) {
	s.known = map[string]*cover{}
	s.unsure = seq
}

// Unsure notes that a transaction relies on a cover, and has not called Changes.
func (s *Set) Unsure(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsure = seq
}

// Suspect notes that a partition with a cover may be empty.
func (s *Set) Suspect(part []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.known[string(part)]; c != nil {
		c.spare = -1
	}
	s.shrunk.add(part, 0)
}

// TakeShrunk returns the partitions that may be empty at a sequence number. Those with later deaths
// stay for the next call.
func (s *Set) TakeShrunk(seq uint64) (parts [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	later := queue{}
	for name, died := range s.shrunk {
		if died > seq {
			later[name] = died
			continue
		}
		c := s.known[name]
		if c == nil || c.spare < 0 {
			parts = append(parts, []byte(name))
		}
		if c != nil {
			c.spare = max(c.spare, 0)
		}
	}
	s.shrunk = later
	return parts
}

// FoundEmpty notes that a partition had no live key at a sequence number, or at a later one.
func (s *Set) FoundEmpty(part []byte, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.empty.add(part, seq)
	s.wake()
}

// TakeEmpty returns a partition whose cover no key needs, or nil. It forgets that cover.
func (s *Set) TakeEmpty() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, seq := range s.empty {
		delete(s.empty, name)
		c := s.known[name]
		if s.unsure <= seq && (c == nil || c.born <= seq) {
			delete(s.known, name)
			return []byte(name)
		}
		if c != nil {
			c.spare = -1
		}
		s.shrunk.add([]byte(name), 0)
	}
	return nil
}
