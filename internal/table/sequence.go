package table

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Sequence gives the numbers of one table.
type Sequence struct {
	Table   *Table
	Numbers *Table // of lastNumber
}

// lastNumber is a record, and no plain key, so that it comes back with its tenant in a rewind.
// format.LastNumber knows it by its fields.
type lastNumber struct {
	Scope Key
	Table string // two tables may give their sequences one name
	Last  int64
}

func (l *lastNumber) id() Key { return l.Scope.with(l.Table) }

// IsOfSequence reports whether the table keeps the last numbers of a sequence.
func (t *Table) IsOfSequence() bool { return t.ValueType == reflect.TypeFor[lastNumber]() }

// AddSequence declares a sequence, and the table that keeps its last numbers.
func (t *Table) AddSequence(name string) *Sequence {
	hasName := func(other *Table) bool { return other.Name == name }
	if name == t.Name || slices.ContainsFunc(t.Sequences, hasName) {
		panic(fmt.Sprintf("kvtable: a sequence is a table of its own, and the name %q is in use",
			name))
	}
	last := NewNumbers(name, t.Options.Partitioned)
	t.Sequences = append(t.Sequences, last)
	return &Sequence{Table: t, Numbers: last}
}

// NewNumbers declares the table that keeps the last numbers of a sequence.
func NewNumbers(name string, partitioned bool) *Table {
	return New(name, (*lastNumber)(nil), func(v any) Key { return v.(*lastNumber).id() },
		Options{Partitioned: partitioned, MixedKeys: true})
}

// DecodeLast decodes a record of a table from NewNumbers. It returns the name of the table whose
// records are numbered, the scope, and its last number.
func (t *Table) DecodeLast(rec *format.Record) (numbered string, scope Key, last int64, _ error) {
	var stored lastNumber
	err := t.DecodeInto(&stored, rec)
	return stored.Table, stored.Scope, stored.Last, err
}

// Next takes the next number of a scope, as kvtable's Sequence.Next describes.
func (s *Sequence) Next(tx *kv.Tx, scope Key) (int64, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return 0, err
	}
	defer hook.EndWrite(tx)
	if err := s.checkScope(scope); err != nil {
		return 0, err
	}
	run, err := s.numberingOf(tx, scope)
	if err != nil {
		return 0, err
	}
	last := max(run.last, run.used)
	if last == math.MaxInt64 {
		return 0, fmt.Errorf("%w: the sequence %q has no number left in the scope %.200s",
			kv.ErrOverflow, s.Numbers.Name, scope.Quoted())
	}
	if err := s.setLast(tx, scope, run, last+1); err != nil {
		return 0, err
	}
	return last + 1, nil
}

// Raise makes Next give only numbers above n in a scope, as kvtable's Sequence.Raise describes.
func (s *Sequence) Raise(tx *kv.Tx, scope Key, n int64) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	if err := s.checkScope(scope); err != nil {
		return err
	}
	scopes, _ := DoorOf(tx).Notes().Get(s.note()).(map[Key]*numbering)
	run := scopes[scope]
	if run == nil {
		// A whole numbering would cost a scan, and an import raises many scopes at once.
		last, err := s.readLast(tx, []Key{scope})
		if err != nil {
			return err
		}
		run = &numbering{last: last[0]}
	}
	run.used = max(run.used, n)
	if n <= run.last {
		return nil
	}
	return s.setLast(tx, scope, run, n)
}

// checkScope refuses a scope that no ID can begin with.
func (s *Sequence) checkScope(scope Key) error {
	if scope == AbsentKey {
		return fmt.Errorf("%w: the scope of a sequence has a nil pointer", kv.ErrInvalid)
	}
	if scope.IsTooLong() {
		return s.Table.TooLargeError(scope, "bytes in its ID", MaxKeySize)
	}
	return nil
}

// numbering is what one run of a transaction knows of a scope in which it has called Next.
type numbering struct {
	last    int64          // as the run has stored it
	used    int64          // the highest number that cannot be given back
	refused map[int64]bool // numbers above that, whose records were refused
}

// sequenceNote is the key under which a run notes its numberings of a sequence, by their scopes.
type sequenceNote struct{ table, sequence string }

func (s *Sequence) note() sequenceNote { return sequenceNote{s.Table.Name, s.Numbers.Name} }

// numberingOf returns the run's numbering of a scope. The first call reads it from the store.
func (s *Sequence) numberingOf(tx *kv.Tx, scope Key) (*numbering, error) {
	notes := DoorOf(tx).Notes()
	scopes, _ := notes.Get(s.note()).(map[Key]*numbering)
	if run := scopes[scope]; run != nil {
		return run, nil
	}
	highest, err := s.readHighest(tx, scope)
	if err != nil {
		return nil, err
	}
	last, err := s.readLast(tx, []Key{scope})
	if err != nil {
		return nil, err
	}
	if scopes == nil {
		scopes = map[Key]*numbering{}
		notes.Keep(s.note(), scopes)
	}
	scopes[scope] = &numbering{last: last[0], used: max(last[0], highest, 0)}
	return scopes[scope], nil
}

// readLast returns the last number of each scope, or 0.
func (s *Sequence) readLast(r kv.Reader, scopes []Key) ([]int64, error) {
	ids := make([]Key, len(scopes))
	for i, scope := range scopes {
		ids[i] = (&lastNumber{Scope: scope, Table: s.Table.Name}).id()
	}
	records, err := s.Numbers.ReadMany(r, ids)
	if err != nil {
		return nil, err
	}
	numbers := make([]int64, len(scopes))
	for i, rec := range records {
		if rec == nil {
			continue
		}
		var stored lastNumber
		if err := s.Numbers.DecodeInto(&stored, rec); err != nil {
			return nil, err
		}
		numbers[i] = stored.Last
	}
	return numbers, nil
}

// setLast stores the last number of a scope, and notes it in the run's numbering.
func (s *Sequence) setLast(tx *kv.Tx, scope Key, run *numbering, last int64) error {
	v := &lastNumber{Scope: scope, Table: s.Table.Name, Last: last}
	if err := s.Numbers.store(tx, v, nil); err != nil {
		return err
	}
	run.last = last
	return nil
}

// readHighest returns the highest number among the IDs of a scope, or 0.
func (s *Sequence) readHighest(tx *kv.Tx, scope Key) (int64, error) {
	id, err := firstKey(s.Table, tx, Span{Prefix: s.Table.Keys.Stored(scope.Text), Reverse: true})
	if err != nil {
		return 0, err
	}
	if id == "" {
		return 0, NoteKey(s.Table, scope.with(1), false)
	}
	rest := keypart.Split(id[len(scope.Text):])
	if len(rest) == 1 || (len(rest) > 1 && s.Table.Options.MixedKeys) {
		if number, ok := numberIn(rest[0]); ok {
			return number, nil
		}
	}
	return 0, fmt.Errorf("%w: the sequence %q needs IDs of a scope and one integer, but %s has "+
		"the ID %.200s in the scope %.200s", kv.ErrInvalid, s.Numbers.Name, s.Table.Title(),
		Key{id}.Quoted(), scope.Quoted())
}

// numberIn returns the integer in a part of a key. One beyond int64 counts as math.MaxInt64.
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
func splitNumber(id string) (scope Key, number int64, ok bool) {
	parts := keypart.Split(id)
	if len(parts) == 0 {
		return scope, 0, false
	}
	last := parts[len(parts)-1]
	number, ok = numberIn(last)
	return Key{id[:len(id)-len(last)]}, number, ok
}

// noteNumber tells the run's numberings that a record was written, or refused.
func (t *Table) noteNumber(tx *kv.Tx, id Key, written bool) error {
	for _, last := range t.Sequences {
		s := &Sequence{Table: t, Numbers: last}
		scopes, _ := DoorOf(tx).Notes().Get(s.note()).(map[Key]*numbering)
		if scopes == nil {
			continue
		}
		scope, number, ok := splitNumber(id.Text)
		run := scopes[scope]
		if !ok || run == nil {
			continue
		}
		next := run.lastAfter(number, written)
		if next == run.last {
			continue
		}
		if err := s.setLast(tx, scope, run, next); err != nil {
			return err
		}
	}
	return nil
}

// lastAfter returns what the last number is to be once a record was written, or refused.
func (run *numbering) lastAfter(number int64, written bool) int64 {
	if written {
		run.used = max(run.used, number)
		return max(run.last, number) // the number may have been given back
	}
	if number <= run.used || number > run.last {
		return run.last
	}
	if run.refused == nil {
		run.refused = map[int64]bool{}
	}
	run.refused[number] = true
	last := run.last
	for last > run.used && run.refused[last] {
		delete(run.refused, last)
		last--
	}
	return last
}

// RawWrite is a record of a table that has no index, as the store takes it.
type RawWrite struct{ Key, Value []byte }

// RaiseLast returns the writes that keep the numbers of some records from being given again, once
// those are deleted. Only records that have not got their number from Next need one.
func (s *Sequence) RaiseLast(tx *kv.Tx, records []*format.Record) ([]RawWrite, error) {
	highest := Highest{}
	for _, rec := range records {
		highest.Add(rec.ID)
	}
	return s.raisingWrites(tx, highest)
}

// Highest holds the highest number of each scope.
type Highest map[Key]int64

// Add notes the number of an ID, if the ID ends with one.
func (h Highest) Add(id string) {
	scope, number, ok := splitNumber(id)
	if ok && number > h[scope] {
		h[scope] = number
	}
}

// RaiseSequences raises many scopes in all sequences of the table, with a few requests. The
// transaction must not call Next.
func (t *Table) RaiseSequences(tx *kv.Tx, highest Highest) error {
	for _, numbers := range t.Sequences {
		s := &Sequence{Table: t, Numbers: numbers}
		writes, err := s.raisingWrites(tx, maps.Clone(highest))
		if err != nil {
			return err
		}
		for _, w := range writes {
			tx.Set(w.Key, w.Value)
		}
	}
	return nil
}

// raisingWrites returns the writes that raise the last numbers of some scopes. It removes from
// highest the scopes that need no write.
func (s *Sequence) raisingWrites(tx *kv.Tx, highest Highest) (writes []RawWrite, _ error) {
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
		d, err := s.Numbers.Encode(&lastNumber{Scope: scope, Table: s.Table.Name, Last: number})
		if errors.Is(err, kv.ErrTooLarge) { // Next refuses such a scope too
			continue
		}
		if err != nil {
			return nil, err
		}
		writes = append(writes, RawWrite{
			Key:   s.Numbers.Keys.Record(d.ID.Text),
			Value: s.Numbers.Keys.Encode(&format.Record{ID: d.ID.Text, Data: d.Data}),
		})
	}
	return writes, nil
}
