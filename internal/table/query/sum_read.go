package query

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file reads the counters of a sum, and corrects them for the marked records.

// errNeedsTx asks inTxIfNeeded to read again.
var errNeedsTx = errors.New("kvtable: the sum has to be read in a transaction")

// inTxIfNeeded calls read, and calls it again in a transaction if it asks for that.
func inTxIfNeeded(r kv.Reader, read func(kv.Reader) error) error {
	err := read(r)
	if errors.Is(err, errNeedsTx) {
		err = table.DoorOf(r).ReadTransact(read)
	}
	return err
}

// totals returns the totals in a span, whose counters have these keys. The sum had this number when
// the keys were listed; 0 means any.
//
// The marks and the counters must be of one moment. Otherwise a record that the sweep counts in
// between would count twice, or not at all.
func (s *Sum) totals(r kv.Reader, keys []string, in table.Span, number int) ([]table.Total, error) {
	counters, number, flagged, err := s.readCounters(r, keys, in, number)
	if err != nil {
		return nil, err
	}
	if !flagged {
		return s.correctTotals(counters, in, number, nil)
	}
	if _, inTx := r.(table.Transaction); inTx {
		_, marked, err := s.index.ReadMarks(r, in)
		if err != nil {
			return nil, err
		}
		return s.correctTotals(counters, in, number, marked)
	}
	if err := s.checkUnmarked(r, in); err != nil {
		return nil, err
	}
	counters, _, _, err = s.readCounters(r, keys, in, number)
	if err != nil {
		return nil, err
	}
	return s.correctTotals(counters, in, number, nil)
}

// checkUnmarked is for a Reader that is no transaction, while the sum may have marks. If it returns
// nil, the counters that are read afterwards include all earlier writes. Those that were read
// before may lack a record that the sweep has counted since.
func (s *Sum) checkUnmarked(r kv.Reader, in table.Span) error {
	if table.DoorOf(r).Node() != nil {
		return errNeedsTx
	}
	_, marked, err := s.index.ReadMarks(r, in)
	if err != nil {
		return err
	}
	if len(marked) > 0 {
		return fmt.Errorf("%w: %s has marked records, so only a transaction, a snapshot or "+
			"Node.Reader can read it", table.ErrBuilding, s.Title())
	}
	return nil
}

// readCounters returns what the counters of some keys hold. With them it reads the copies of the
// schema in their shards. Those show the number of the sum, and whether it may have marks.
func (s *Sum) readCounters(
	r kv.Reader, keys []string, in table.Span, want int,
) (_ table.Tally, number int, flagged bool, _ error) {
	x := s.index
	t := x.Table
	var counters, copies [][]byte
	if len(keys) == 0 {
		copies = append(copies, t.Keys.SchemaBeside([]byte(t.Keys.Counters(x.Name)+in.Prefix)))
	}
	asked := map[string]bool{}
	for _, key := range keys {
		count, amount := t.Keys.CounterPair(x.Name, key)
		counters = append(counters, count, amount)
		beside := t.Keys.SchemaBeside(count)
		if !asked[string(beside)] {
			asked[string(beside)] = true
			copies = append(copies, beside)
		}
	}
	items, err := r.GetMany(append(counters, copies...))
	if err != nil {
		return nil, 0, false, err
	}
	for _, it := range items[len(counters):] {
		now, err := t.ParseSchema(it)
		if err != nil {
			return nil, 0, false, err
		}
		stored, err := x.BuiltIn(now)
		if err != nil {
			return nil, 0, false, err
		}
		if want != 0 && stored.Number != want {
			return nil, 0, false, x.NotBuiltError()
		}
		number = stored.Number
		flagged = flagged || now.MayHaveMarks(stored)
	}
	found := table.Tally{}
	for i, key := range keys {
		count, countOK := table.ParseCounter(items[2*i])
		amount, amountOK := table.ParseCounter(items[2*i+1])
		if !countOK || !amountOK {
			return nil, 0, false, fmt.Errorf("%w: a counter of key %s in %s is no number; call "+
				"Check", table.ErrSchema, table.Key{Text: key}.Quoted(), x.Title())
		}
		found.Add(key, count, amount)
	}
	return found, number, flagged, nil
}

// correctTotals returns the totals in a span. The counters have the marked records with their
// earlier keys and amounts, which it replaces by the present ones.
func (s *Sum) correctTotals(
	counters table.Tally, in table.Span, number int, marked []*format.Record,
) ([]table.Total, error) {
	x := s.index
	for _, rec := range marked {
		had := rec.In(number)
		if had == nil || !had.Marked {
			continue
		}
		// As in an index, a record that cannot be decoded fails only the queries that reach its
		// earlier key.
		v, decodeErr := x.Table.Decode(rec)
		for key, amount := range had.Amounts {
			if !in.Has(s.place(key)) {
				continue
			}
			if decodeErr != nil {
				return nil, decodeErr
			}
			counters.Add(key, -1, -amount)
		}
		if decodeErr != nil {
			continue
		}
		for _, text := range x.KeysOf(v) {
			key, amount, _ := format.ParseCounted(text)
			if in.Has(s.place(key)) {
				counters.Add(key, 1, amount)
			}
		}
	}
	var totals []table.Total
	for text, c := range counters {
		key := table.Key{Text: text}
		if !c.Amount.IsInt64() {
			return nil, fmt.Errorf("%w: key %s of %s", kv.ErrOverflow, key.Quoted(), x.Title())
		}
		if c.Count != 0 {
			totals = append(totals, table.Total{Key: key, Count: c.Count, Sum: c.Amount.Int64()})
		}
	}
	slices.SortFunc(totals, func(a, b table.Total) int {
		return in.Compare(a.Key.Text, b.Key.Text)
	})
	return totals, nil
}
