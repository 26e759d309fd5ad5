package indexing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file repairs the counters of sums, and finds those that count nothing.

// TidySum removes all counters of a sum that count nothing.
func TidySum(ctx context.Context, n *kv.Node, t *table.Table, sum string, p steps.Pace) error {
	step := func(found []string) (int, error) {
		keys := make([]steps.SumKey, len(found))
		for i, at := range found {
			key, _ := format.ParsePlace(at)
			keys[i] = steps.SumKey{Sum: sum, Key: key}
		}
		return len(found), steps.RemoveEmptyCounters(ctx, n, t, keys)
	}
	return steps.EachStep(ctx, n, t.Keys.Counters(sum), steps.Paced(ctx, p, step))
}

// ErrOvertaken means that a sum was repaired or dropped since a snapshot.
var ErrOvertaken = errors.New("kvtable: the sum has changed since it was compared")

// checkSums makes the counters agree with the amounts that the records list. Every writer changes
// both alike, so what they differ by at one moment can be added later, while the sum is in use.
func checkSums(ctx context.Context, n *kv.Node, t *table.Table, p steps.Pace, wrong *int) error {
	for again := t.HasSum(); again; {
		sums, err := CompareSums(ctx, n, t, p)
		if err != nil {
			return err
		}
		again = false
		for _, c := range sums {
			err := c.Mend(ctx, n, wrong)
			if errors.Is(err, ErrOvertaken) {
				again = true
				continue
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// CompareSums reads the records and the counters of all sums, as they were at one moment.
func CompareSums(
	ctx context.Context, n *kv.Node, t *table.Table, p steps.Pace,
) ([]*Comparison, error) {
	all := Comparisons{Table: t}
	err := foldAtOneMoment(ctx, n, t, "compare sums", p, false, &all)
	return all.Sums, err
}

// Comparisons is the fold of a table's records and counters.
type Comparisons struct {
	Table *table.Table
	Sums  []*Comparison
}

// Comparison is what the records list for a sum, and what its counters hold.
type Comparison struct {
	*table.Index
	number  int
	repairs int64 // what the key format.Layout.Repairs has held at the beginning
	base    string
	want    table.Tally
	has     map[string]counter // by the keys of the store
}

// counter is what the key of a counter holds.
type counter struct {
	value   int64
	garbled bool // it holds no number
}

// miscount is a counter that held another value than it should.
type miscount struct {
	key []byte
	counter
	want int64
}

// Begin finds the sums, and returns the prefixes of the keys that it needs.
func (all *Comparisons) Begin(tx *kv.ReadTx) (bases []string, _ error) {
	t := all.Table
	all.Sums = nil
	for _, x := range t.Indexes {
		if !x.Sum {
			continue
		}
		it, s, err := t.WithSchema(tx, t.Keys.Repairs(x.Name))
		if err != nil {
			return nil, err
		}
		stored := s.Named(x.Name)
		if !stored.Kept() || !x.IsKindOf(stored) {
			continue
		}
		c := &Comparison{
			Index:  x,
			number: stored.Number,
			base:   t.Keys.Counters(x.Name),
			want:   table.Tally{},
			has:    map[string]counter{},
		}
		c.repairs, _ = table.ParseCounter(it)
		all.Sums = append(all.Sums, c)
		bases = append(bases, c.base)
	}
	if bases != nil {
		bases = append(bases, t.Keys.Records())
	}
	slices.Sort(bases)
	return bases, nil
}

// Add implements Fold, for a counter or a record.
func (all *Comparisons) Add(it kv.Item, sign int64) error {
	for _, c := range all.Sums {
		if !bytes.HasPrefix(it.Key, []byte(c.base)) {
			continue
		}
		if sign > 0 {
			value, isNumber := table.ParseCounter(it)
			c.has[string(it.Key)] = counter{value: value, garbled: !isNumber}
		} else {
			delete(c.has, string(it.Key))
		}
		return nil
	}
	rec, err := all.Table.Parse(it)
	if err != nil {
		return err
	}
	for _, c := range all.Sums {
		for key, amount := range rec.In(c.number).Amounts {
			c.want.Add(key, sign, sign*amount)
		}
	}
	return nil
}

// Mend corrects the counters, and removes those that count nothing.
func (c *Comparison) Mend(ctx context.Context, n *kv.Node, mended *int) error {
	var unused []steps.SumKey
	for stored := range c.has {
		key, _ := format.ParsePlace(stored[len(c.base):])
		if c.want[key] == nil || c.want[key].Count == 0 {
			c.want.Add(key, 0, 0)
			unused = append(unused, steps.SumKey{Sum: c.Name, Key: key})
		}
	}
	var all [][]miscount
	for key, total := range c.want {
		if !total.Amount.IsInt64() {
			return fmt.Errorf("%w: key %s of %s",
				kv.ErrOverflow, table.Key{Text: key}.Quoted(), c.Title())
		}
		count, amount := c.Table.Keys.CounterPair(c.Name, key)
		pair := []miscount{
			{key: count, counter: c.has[string(count)], want: total.Count},
			{key: amount, counter: c.has[string(amount)], want: total.Amount.Int64()},
		}
		var wrong []miscount
		for _, m := range pair {
			if m.garbled || m.value != m.want {
				wrong = append(wrong, m)
			}
		}
		if wrong != nil {
			all = append(all, wrong)
		}
	}
	if err := c.correct(ctx, n, all, mended); err != nil {
		return err
	}
	return steps.RemoveEmptyCounters(ctx, n, c.Table, unused)
}

// correct adds what counters lack. Each step raises the number of repairs, so that neither another
// Check nor a step that is repeated adds the same difference again.
func (c Comparison) correct(
	ctx context.Context, n *kv.Node, wrong [][]miscount, mended *int,
) error {
	x, t := c.Index, c.Table
	for some := range slices.Chunk(wrong, steps.Size) {
		err := steps.Transact(ctx, n, func(tx *kv.Tx) error {
			it, s, err := t.WithSchema(tx, t.Keys.Repairs(x.Name))
			if err != nil {
				return err
			}
			repairs, _ := table.ParseCounter(it)
			now := s.Named(x.Name)
			if repairs != c.repairs || now.Number != c.number || now.Dropped {
				return ErrOvertaken
			}
			tx.Set(it.Key, strconv.AppendInt(nil, repairs+1, 10))
			for _, m := range slices.Concat(some...) {
				it, err := table.LookUp(tx, m.key)
				if err != nil {
					return err
				}
				// The difference may wrap around, which cancels out in the result. Writers cannot
				// have added to a counter that is no number.
				value, _ := table.ParseCounter(it)
				value += m.want - m.value
				if m.garbled {
					value = m.want
				}
				tx.Set(m.key, strconv.AppendInt(nil, value, 10))
			}
			return nil
		})
		if err != nil {
			return err
		}
		c.repairs++
		*mended += len(some)
	}
	return nil
}
