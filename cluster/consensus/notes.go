package consensus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
)

// A note is a value that need not be on the disk at once. It is written with the next transaction,
// so it costs no flush of its own.

// position is an index in the log of the leader of a term.
type position struct{ term, index uint64 }

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.index, q.index))
}

func (p position) appendTo(b []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, p.term), p.index)
}

func (r *reader) position() position { return position{r.uint(), r.uint()} }

// value returns a stored value, or nil. The caller must not change it.
func (s *store) value(key []byte) []byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.values[string(key)]
}

// setAll sets several values in one transaction.
func (s *store) setAll(values map[string][]byte) error {
	return s.update(func(w writer) error { return w.putAll(values) }, func() {
		for k, v := range values {
			s.values[k] = v
		}
	})
}

func (w writer) putAll(values map[string][]byte) (err error) {
	for k, v := range values {
		err = errors.Join(err, w.put(bucketStable, []byte(k), v))
	}
	return err
}

// note sets a value, if replaces agrees after a look at the present one. replaces only decodes.
func (s *store) note(key string, val []byte, replaces func(old []byte) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !replaces(s.values[key]) {
		return
	}
	if s.notes == nil {
		s.notes = map[string][]byte{}
	}
	s.values[key], s.notes[key] = val, val
}

// takeNotes returns the notes that are not written yet. The caller writes them.
func (s *store) takeNotes() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	notes := s.notes
	s.notes, s.idle = nil, false
	return notes
}

// writeNotes writes the notes, if no transaction has come since the last call to carry them.
func (s *store) writeNotes() (err error) {
	s.mu.RLock()
	due := s.idle && len(s.notes) > 0
	s.mu.RUnlock()
	if due {
		err = s.setAll(nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = true
	return err
}

// progress returns the voter's term, and the end of its log if that is of this term. A voter never
// drops an entry of its present term, so its stored state never falls behind this position.
func (s *store) progress() (p position) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if b := s.values[currentTermKey]; len(b) == 8 {
		p.term = binary.BigEndian.Uint64(b)
	}
	if l := s.log[s.last]; l != nil && l.Term == p.term {
		p.index = l.Index
	}
	return p
}

// note stores a note that holds only in the present generation.
func (c *Coordinator) note(key string, val []byte, replaces func(old []byte) bool) {
	g := c.fsm.current()
	if c.store == nil || g.IsZero() {
		return
	}
	c.store.note(key, append(g[:], val...), func(old []byte) bool {
		old, ours := bytes.CutPrefix(old, g[:])
		return !ours || replaces(old)
	})
}

// noted returns a note of the present generation, or nil.
func (c *Coordinator) noted(key string) []byte {
	g := c.fsm.current()
	if val, ours := bytes.CutPrefix(c.store.value([]byte(key)), g[:]); ours {
		return val
	}
	return nil
}
