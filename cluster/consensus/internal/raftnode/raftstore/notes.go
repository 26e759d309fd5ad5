package raftstore

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/hessonite/kv/internal/codec"
)

// A note is a value that need not be on the disk at once. It is written with the next transaction,
// so it costs no flush of its own.

// Position is an index in the log of the leader of a term.
type Position struct{ Term, Index uint64 }

// Compare orders positions by term, then by index.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// AppendTo appends the term and the index as varints.
func (p Position) AppendTo(b []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, p.Term), p.Index)
}

// ReadPosition is the inverse of Position.AppendTo.
func ReadPosition(d *codec.Decoder) Position { return Position{d.Uvarint(), d.Uvarint()} }

// Value returns a stored value, or nil. The caller must not change it.
func (s *Store) Value(key []byte) []byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.values[string(key)]
}

// SetAll sets several values in one transaction.
func (s *Store) SetAll(values map[string][]byte) error {
	return s.update(func(w writer) error { return w.putAll(values) }, func() {
		for k, v := range values {
			s.values[k] = v
		}
	})
}

func (w writer) putAll(values map[string][]byte) (err error) {
	for k, v := range values {
		err = errors.Join(err, w.put(BucketStable, []byte(k), v))
	}
	return err
}

// Note sets a value, if replaces agrees after a look at the present one. replaces only decodes.
func (s *Store) Note(key string, val []byte, replaces func(old []byte) bool) {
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
func (s *Store) takeNotes() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	notes := s.notes
	s.notes, s.idle = nil, false
	return notes
}

// WriteNotes writes the notes, if no transaction has come since the last call to carry them.
func (s *Store) WriteNotes() (err error) {
	s.mu.RLock()
	due := s.idle && len(s.notes) > 0
	s.mu.RUnlock()
	if due {
		err = s.SetAll(nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = true
	return err
}

// Progress returns the voter's term, and the end of its log if that is of this term. A voter never
// drops an entry of its present term, so its stored state never falls behind this position.
func (s *Store) Progress() (p Position) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if b := s.values[CurrentTermKey]; len(b) == 8 {
		p.Term = binary.BigEndian.Uint64(b)
	}
	if l := s.log[s.last]; l != nil && l.Term == p.Term {
		p.Index = l.Index
	}
	return p
}
