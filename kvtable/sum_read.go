package kvtable

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file reads the counters of a sum, and corrects them for the marked records.

var errNeedsTx = errors.New("kvtable: the sum has to be read in a transaction")

// inTxIfNeeded calls read, and calls it again in a transaction if it asks for that.
func inTxIfNeeded(r kv.Reader, read func(kv.Reader) error) error {
	err := read(r)
	if errors.Is(err, errNeedsTx) {
		err = doorOf(r).ReadTransact(read)
	}
	return err
}

// totals returns the totals in a span, whose counters have these keys. The sum had this number when
// the keys were listed; 0 means any.
//
// The marks and the counters must be of one moment. Otherwise a record that the sweep counts in
// between would count twice, or not at all.
func (s *sum) totals(r kv.Reader, keys []string, in span, number int) ([]coreTotal, error) {
	counters, number, flagged, err := s.readCounters(r, keys, in, number)
	var marked []*record
	if _, inTx := r.(transaction); err == nil && flagged && inTx {
		_, marked, err = s.index.readMarks(r, in)
	} else if err == nil && flagged {
		if err = s.checkUnmarked(r, in); err == nil {
			counters, _, _, err = s.readCounters(r, keys, in, number)
		}
	}
	if err != nil {
		return nil, err
	}
	return s.corrected(counters, in, number, marked)
}

// checkUnmarked is for a Reader that is no transaction, while the sum may have marks. If it returns
// nil, the counters that are read afterwards include all earlier writes. Those that were read
// before may lack a record that the sweep has counted since.
func (s *sum) checkUnmarked(r kv.Reader, in span) error {
	if doorOf(r).Node() != nil {
		return errNeedsTx
	}
	_, marked, err := s.index.readMarks(r, in)
	if err == nil && len(marked) > 0 {
		return fmt.Errorf("%w: %s has marked records, so only a transaction, a snapshot or "+
			"Node.Reader can read it", ErrBuilding, s.title())
	}
	return err
}

// readCounters returns what the counters of some keys hold. With them it reads the copies of the
// schema in their shards. Those show the number of the sum, and whether it may have marks.
func (s *sum) readCounters(
	r kv.Reader, keys []string, in span, want int,
) (_ tally, number int, flagged bool, _ error) {
	x, t := s.index, s.index.table
	var counters, copies [][]byte
	if len(keys) == 0 {
		copies = append(copies, t.keys.SchemaBeside([]byte(t.keys.Counters(x.name)+in.prefix)))
	}
	asked := map[string]bool{}
	for _, key := range keys {
		count, amount := t.keys.CounterPair(x.name, key)
		counters = append(counters, count, amount)
		if beside := t.keys.SchemaBeside(count); !asked[string(beside)] {
			asked[string(beside)], copies = true, append(copies, beside)
		}
	}
	items, err := r.GetMany(append(counters, copies...))
	if err != nil {
		return nil, 0, false, err
	}
	for _, it := range items[len(counters):] {
		now, err := t.parseSchema(it)
		if err != nil {
			return nil, 0, false, err
		}
		stored, err := x.builtIn(now)
		if err != nil || want != 0 && stored.Number != want {
			return nil, 0, false, x.notBuilt()
		}
		number, flagged = stored.Number, flagged || now.MayHaveMarks(stored)
	}
	found := tally{}
	for i, key := range keys {
		count, countOK := parseCounter(items[2*i])
		amount, amountOK := parseCounter(items[2*i+1])
		if !countOK || !amountOK {
			return nil, 0, false, fmt.Errorf("%w: a counter of key %s in %s is no number; call "+
				"Check", ErrSchema, coreKey{key}.quoted(), x.title())
		}
		found.add(key, count, amount)
	}
	return found, number, flagged, nil
}

func parseCounter(it kv.Item) (value int64, ok bool) {
	value, err := strconv.ParseInt(string(it.Value), 10, 64)
	return value, err == nil || !it.Exists()
}

// corrected returns the totals in a span. The counters have the marked records with their earlier
// keys and amounts, which it replaces by the present ones.
func (s *sum) corrected(
	counters tally, in span, number int, marked []*record,
) ([]coreTotal, error) {
	x := s.index
	for _, rec := range marked {
		had := rec.In(number)
		if had == nil || !had.Marked {
			continue
		}
		v, err := x.table.decode(rec)
		for key, amount := range had.Amounts {
			if !in.has(s.place(key)) {
				continue
			} else if err != nil {
				return nil, err
			}
			counters.add(key, -1, -amount)
		}
		if err != nil {
			continue // as in an index, it fails only the queries that reach its earlier key
		}
		for _, text := range x.keysOf(v) {
			if key, amount, _ := format.ParseCounted(text); in.has(s.place(key)) {
				counters.add(key, 1, amount)
			}
		}
	}
	var totals []coreTotal
	for key, c := range counters {
		if !c.amount.IsInt64() {
			return nil, fmt.Errorf("%w: key %s of %s", kv.ErrOverflow, coreKey{key}.quoted(), x.title())
		} else if c.count != 0 {
			totals = append(totals, coreTotal{coreKey{key}, c.count, c.amount.Int64()})
		}
	}
	slices.SortFunc(totals, func(a, b coreTotal) int { return in.compare(a.Key.text, b.Key.text) })
	return totals, nil
}

// tally adds up counts and amounts by their keys. The amounts may pass through any value.
type tally map[string]*counted

type counted struct {
	count  int64
	amount big.Int
}

func (t tally) add(key string, count, amount int64) {
	c := t[key]
	if c == nil {
		c = new(counted)
		t[strings.Clone(key)] = c // it may be a part of a record's long head
	}
	c.count += count
	c.amount.Add(&c.amount, big.NewInt(amount))
}
