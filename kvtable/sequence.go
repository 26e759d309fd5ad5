package kvtable

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Sequence numbers the records of a table without gaps, separately in each scope, such as a tenant.
// It is safe for concurrent use.
type Sequence struct{ core *coreSequence }

// coreSequence gives the numbers of one table.
type coreSequence struct {
	of   *table
	last *table // of lastNumber
}

// lastNumber is a record, and no plain key, so that it comes back with its tenant in a rewind.
// format.LastNumber knows it by its fields.
type lastNumber struct {
	Scope coreKey
	Table string // two tables may give their sequences one name
	Last  int64
}

func (l *lastNumber) id() coreKey { return l.Scope.with(l.Table) }

// isOfSequence reports whether the table keeps the last numbers of a sequence.
func (t *table) isOfSequence() bool { return t.valueType == reflect.TypeFor[lastNumber]() }

// NewSequence declares an auto-increment sequence for a table whose IDs are K(scope, number). It
// keeps its last numbers in a table with the given name, which Prepare of the other one prepares
// too. Declare it before that call. It panics if the name is invalid, or that of the table or its
// other sequences.
//
// No rewind or import lowers the last numbers. They also stay when you delete the tenant, so a new
// tenant with the same ID continues from them. This command deletes them; leave out the braces if
// the table is not partitioned:
//
//	kvctl delete -prefix 'kvtable/NAME/r/{acme#}'
func NewSequence[T any](name string, of *Table[T]) *Sequence {
	return &Sequence{of.core.newSequence(name)}
}

func (t *table) newSequence(name string) *coreSequence {
	if name == t.name ||
		slices.ContainsFunc(t.sequences, func(other *table) bool { return other.name == name }) {
		panic(fmt.Sprintf("kvtable: a sequence is a table of its own, and the name %q is in use", name))
	}
	last := newTable(name, (*lastNumber)(nil), func(v any) coreKey { return v.(*lastNumber).id() },
		coreOptions{Partitioned: t.options.Partitioned, MixedKeys: true})
	t.sequences = append(t.sequences, last)
	return &coreSequence{of: t, last: last}
}

// Next returns the next number of a scope, from 1 on. That is one more than both its last number
// and the highest one in the table. So it gives no number twice, even if its record was deleted,
// and passes over those that came in another way, such as by Load. The number of a loaded record
// can come again only if a program without the sequence deletes that record. A scope may have
// several parts, such as K(org, ticket) for comments, or none. It fails with kv.ErrInvalid unless
// the number is the only part that follows the scope in an ID.
//
// A transaction that fails uses no number. One that goes on after Insert or Put has refused the
// record gives the number back, unless it has taken a higher one since. Any other number stays
// taken, so its record may follow in a later transaction.
//
// Transactions that take numbers of one scope take turns. The first call for a scope takes one of
// the transaction's 64 scans, and further calls read nothing.
func (s *Sequence) Next(tx *kv.Tx, scope Key) (int64, error) {
	return s.core.Next(tx, scope.core())
}

// Next takes the next number of a scope, as kvtable's Sequence.Next describes.
func (s *coreSequence) Next(tx *kv.Tx, scope coreKey) (int64, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return 0, err
	}
	defer hook.EndWrite(tx)
	if scope == absent {
		return 0, fmt.Errorf("%w: the scope of a sequence has a nil pointer", kv.ErrInvalid)
	} else if scope.isTooLong() {
		return 0, s.of.tooLarge(scope, "bytes in its ID", MaxKeySize)
	}
	run, err := s.numberingOf(tx, scope)
	if err != nil {
		return 0, err
	}
	last := max(run.last, run.used)
	if last == math.MaxInt64 {
		return 0, fmt.Errorf("%w: the sequence %q has no number left in the scope %.200s",
			kv.ErrOverflow, s.last.name, scope.quoted())
	} else if err := s.setLast(tx, scope, run, last+1); err != nil {
		return 0, err
	}
	return last + 1, nil
}

// numbering is what one run of a transaction knows of a scope in which it has called Next.
type numbering struct {
	last    int64          // as the run has stored it
	used    int64          // the highest number that cannot be given back
	refused map[int64]bool // numbers above that, whose records were refused
}

// sequenceNote is the key under which a run notes its numberings of a sequence, by their scopes.
type sequenceNote struct{ table, sequence string }

func (s *coreSequence) note() sequenceNote { return sequenceNote{s.of.name, s.last.name} }

func (s *coreSequence) numberingOf(tx *kv.Tx, scope coreKey) (*numbering, error) {
	notes := doorOf(tx).Notes()
	scopes, _ := notes.Get(s.note()).(map[coreKey]*numbering)
	if run := scopes[scope]; run != nil {
		return run, nil
	}
	highest, err := s.highest(tx, scope)
	if err != nil {
		return nil, err
	}
	last, err := s.readLast(tx, []coreKey{scope})
	if err != nil {
		return nil, err
	}
	if scopes == nil {
		scopes = map[coreKey]*numbering{}
		notes.Keep(s.note(), scopes)
	}
	scopes[scope] = &numbering{last: last[0], used: max(last[0], highest, 0)}
	return scopes[scope], nil
}

// readLast returns the last number of each scope, or 0.
func (s *coreSequence) readLast(r kv.Reader, scopes []coreKey) ([]int64, error) {
	ids := make([]coreKey, len(scopes))
	for i, scope := range scopes {
		ids[i] = (&lastNumber{Scope: scope, Table: s.of.name}).id()
	}
	records, err := s.last.readMany(r, ids)
	if err != nil {
		return nil, err
	}
	numbers := make([]int64, len(scopes))
	for i, rec := range records {
		var stored lastNumber
		if rec == nil {
			continue
		} else if err := s.last.decodeInto(&stored, rec); err != nil {
			return nil, err
		}
		numbers[i] = stored.Last
	}
	return numbers, nil
}

func (s *coreSequence) setLast(tx *kv.Tx, scope coreKey, run *numbering, last int64) error {
	err := s.last.store(tx, &lastNumber{Scope: scope, Table: s.of.name, Last: last}, nil)
	if err == nil {
		run.last = last
	}
	return err
}

// highest returns the highest number among the IDs of a scope, or 0.
func (s *coreSequence) highest(tx *kv.Tx, scope coreKey) (int64, error) {
	id, err := firstKey(s.of, tx, span{prefix: s.of.keys.Stored(scope.text), reverse: true})
	if err != nil {
		return 0, err
	} else if id == "" {
		return 0, noteKey(s.of, scope.with(1), false)
	}
	rest := keypart.Split(id[len(scope.text):])
	if len(rest) == 1 || (len(rest) > 1 && s.of.options.MixedKeys) {
		if number, ok := numberIn(rest[0]); ok {
			return number, nil
		}
	}
	return 0, fmt.Errorf("%w: the sequence %q needs IDs of a scope and one integer, but %s has "+
		"the ID %.200s in the scope %.200s", kv.ErrInvalid, s.last.name, s.of.title(),
		coreKey{id}.quoted(), scope.quoted())
}

func numberIn(part string) (_ int64, isNumber bool) {
	switch number := keypart.Parse(part).(type) {
	case int64:
		return number, true
	case uint64:
		return math.MaxInt64, true
	}
	return 0, false
}

// splitNumber returns the scope and the number of an ID, if that ends with an integer.
func splitNumber(id string) (scope coreKey, number int64, ok bool) {
	parts := keypart.Split(id)
	if len(parts) == 0 {
		return scope, 0, false
	}
	last := parts[len(parts)-1]
	number, ok = numberIn(last)
	return coreKey{id[:len(id)-len(last)]}, number, ok
}

// noteNumber tells the run's numberings that a record was written, or refused.
func (t *table) noteNumber(tx *kv.Tx, id coreKey, written bool) error {
	for _, last := range t.sequences {
		s := &coreSequence{of: t, last: last}
		scopes, _ := doorOf(tx).Notes().Get(s.note()).(map[coreKey]*numbering)
		if scopes == nil {
			continue
		}
		scope, number, ok := splitNumber(id.text)
		run := scopes[scope]
		if !ok || run == nil {
			continue
		}
		if next := run.lastAfter(number, written); next != run.last {
			if err := s.setLast(tx, scope, run, next); err != nil {
				return err
			}
		}
	}
	return nil
}

// lastAfter returns what the last number is to be once a record was written, or refused.
func (run *numbering) lastAfter(number int64, written bool) int64 {
	if written {
		run.used = max(run.used, number)
		return max(run.last, number) // the number may have been given back
	} else if number <= run.used || number > run.last {
		return run.last
	}
	if run.refused == nil {
		run.refused = map[int64]bool{}
	}
	run.refused[number] = true
	last := run.last
	for ; last > run.used && run.refused[last]; last-- {
		delete(run.refused, last)
	}
	return last
}

// rawWrite is a record of a table that has no index, as the store takes it.
type rawWrite struct{ key, value []byte }

// raiseLast returns the writes that keep the numbers of some records from being given again, once
// those are deleted. Only records that have not got their number from Next need one.
func (s *coreSequence) raiseLast(tx *kv.Tx, records []*record) (writes []rawWrite, _ error) {
	highest := map[coreKey]int64{}
	for _, rec := range records {
		if scope, number, ok := splitNumber(rec.ID); ok && number > highest[scope] {
			highest[scope] = number
		}
	}
	// A peek comes first, because a read would conflict with every call of Next in the scope.
	for _, r := range []kv.Reader{tx.Peek(), tx} {
		scopes := slices.Collect(maps.Keys(highest))
		last, err := s.readLast(r, scopes)
		if err != nil {
			return nil, err
		}
		for i, scope := range scopes {
			if last[i] >= highest[scope] {
				delete(highest, scope)
			}
		}
	}
	for scope, number := range highest {
		d, err := s.last.encode(&lastNumber{Scope: scope, Table: s.of.name, Last: number})
		if errors.Is(err, kv.ErrTooLarge) { // Next refuses such a scope too
			continue
		} else if err != nil {
			return nil, err
		}
		writes = append(writes, rawWrite{s.last.keys.Record(d.id.text),
			s.last.keys.Encode(&record{ID: d.id.text, Data: d.data})})
	}
	return writes, nil
}
