package kvtable

import (
	"fmt"
	"math"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/keypart"
)

// Sequence numbers the records of a table without gaps, separately in each scope, such as a tenant.
// It is safe for concurrent use.
type Sequence struct {
	of   *table
	last *table // of lastNumber
}

// lastNumber is a record, and no plain key, so that it goes back with its tenant in a rewind.
type lastNumber struct {
	Scope Key
	Table string // two tables may give their sequences one name
	Last  int64
}

func (l *lastNumber) id() Key { return K(l.Scope, l.Table) }

// NewSequence declares a sequence for a table whose IDs are K(scope, number). It keeps its last
// numbers in a table with the given name, which Prepare of the other one prepares too. Declare it
// before that call. It panics if the name is invalid, or that of the table or its other sequences.
func NewSequence[T any](name string, of *Table[T]) *Sequence { return of.core.newSequence(name) }

func (t *table) newSequence(name string) *Sequence {
	if name == t.name ||
		slices.ContainsFunc(t.sequences, func(other *table) bool { return other.name == name }) {
		panic(fmt.Sprintf("kvtable: a sequence is a table of its own, and the name %q is in use", name))
	}
	last := newTable(name, (*lastNumber)(nil), func(v any) Key { return v.(*lastNumber).id() },
		Options[any]{Partitioned: t.options.Partitioned, MixedKeys: true})
	t.sequences = append(t.sequences, last)
	return &Sequence{of: t, last: last}
}

// Next returns the next number of a scope, from 1 on. That is one more than both its last number
// and the highest one in the table. So it gives no number twice, even if its record was deleted, and
// passes over those that came in another way, such as by Load. The zero Key is a scope too.
//
// A transaction that fails uses no number. Transactions that take numbers of one scope take turns.
// The first call for a scope takes one of the transaction's 64 scans.
func (s *Sequence) Next(tx *kv.Tx, scope Key) (int64, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return 0, err
	}
	defer hook.EndWrite(tx)
	if scope == absent {
		return 0, fmt.Errorf("%w: the scope of a sequence has a nil pointer", kv.ErrInvalid)
	} else if scope.isTooLong() {
		return 0, s.of.tooLarge(scope, "bytes in its ID", MaxKeySize)
	}
	highest, err := s.highest(tx, scope)
	if err != nil {
		return 0, err
	}
	next := &lastNumber{Scope: scope, Table: s.of.name}
	stored, err := s.last.read(tx, next.id(), new(record))
	if stored != nil {
		err = s.last.decodeInto(next, stored)
	}
	if err != nil {
		return 0, err
	}
	next.Last = max(next.Last, highest, 0)
	if next.Last == math.MaxInt64 {
		return 0, fmt.Errorf("%w: the sequence %q has no number left in the scope %.200s",
			kv.ErrOverflow, s.last.name, scope.quoted())
	}
	next.Last++
	if err := s.last.store(tx, next, nil); err != nil {
		return 0, err
	}
	return next.Last, nil
}

// scannedScope is the key of a note: the run conflicts with any higher ID in this scope already.
type scannedScope struct {
	table *table
	scope Key
}

// highest returns the highest number among the IDs of a scope, or 0.
func (s *Sequence) highest(tx *kv.Tx, scope Key) (int64, error) {
	var r kv.Reader = tx
	notes, note := doorOf(tx).Notes(), scannedScope{s.of, scope}
	if notes.Get(note) != nil {
		r = tx.Peek() // only the run's own writes can be new, and this costs no scan
	}
	id, err := firstKey(s.of, r, span{prefix: s.of.keys.Stored(scope.text), reverse: true})
	if err != nil {
		return 0, err
	}
	notes.Set(note, true)
	if id == "" {
		return 0, checkPrefixShape(s.of, tx, s.of.keys, K(scope, 1))
	}
	if rest := keypart.Split(id[len(scope.text):]); len(rest) > 0 {
		switch number := keypart.Parse(rest[0]).(type) {
		case int64:
			return number, nil
		case uint64:
			return math.MaxInt64, nil
		}
	}
	return 0, fmt.Errorf("%w: the sequence %q needs IDs of a scope and an integer, but in %s no "+
		"integer follows the scope %.200s", kv.ErrInvalid, s.last.name, s.of.title(), scope.quoted())
}
