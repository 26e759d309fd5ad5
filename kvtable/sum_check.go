package kvtable

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file repairs the counters of sums, and removes those that count nothing.

// sumKey is one key of one sum.
type sumKey struct{ sum, key string }

// sumKeysOf returns the keys under which a record is counted.
func sumKeysOf(s schema, rec *record) (keys []sumKey) {
	for _, x := range s.Indexes {
		if x.Sum && x.Kept() {
			for key := range rec.In(x.Number).Amounts {
				keys = append(keys, sumKey{x.Name, key})
			}
		}
	}
	return keys
}

// removeEmpty deletes the counters of those keys for which both are 0. It looks outside a
// transaction first, so that it does not conflict with the writers of a key that is in use.
func (t *table) removeEmpty(ctx context.Context, n *kv.Node, keys []sumKey) error {
	distinct := map[sumKey]bool{}
	for _, k := range keys {
		distinct[k] = true
	}
	for some := range slices.Chunk(slices.Collect(maps.Keys(distinct)), stepSize) {
		var pairs, empty [][]byte
		for _, k := range some {
			count, amount := t.keys.CounterPair(k.sum, k.key)
			pairs = append(pairs, count, amount)
		}
		err := persist(ctx, func() (err error) {
			empty, err = emptyPairs(n.Reader(ctx, kv.Linearizable()), pairs)
			return err
		})
		if err == nil && len(empty) > 0 {
			err = transact(ctx, n, func(tx *kv.Tx) error {
				still, err := emptyPairs(tx, empty)
				for _, key := range still {
					tx.Delete(key)
				}
				return err
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tidyEvery is the time between two removals of empty counters. Their keys may name a person who was
// erased, and the promise is a day. The rest of that is for a slow pass, and for restarts.
const tidyEvery = 12 * time.Hour

func (all *notes) isTidyDue() bool {
	return all.schema.HasSum() && all.now.Sub(all.roster.Tidied) >= tidyEvery
}

// tidySums tidies all stored sums, also those that the program lacks. After an error it stays due.
func (t *table) tidySums(ctx context.Context, n *kv.Node) {
	before, _, err := t.readNotes(n.Reader(ctx))
	if err != nil {
		return
	}
	if before.now = n.Now().UTC(); !before.isTidyDue() { // another process has done it meanwhile
		return
	}
	for _, x := range before.schema.Indexes {
		if x.Sum && x.Kept() && t.tidy(ctx, n, x.Name, unfelt) != nil {
			return
		}
	}
	_ = t.editNotes(ctx, n, func(_ *kv.Tx, all *notes) { all.roster.Tidied = before.now })
}

// tidy removes all counters of a sum that count nothing.
func (t *table) tidy(ctx context.Context, n *kv.Node, sum string, p pace) error {
	return eachStep(ctx, n, t.keys.Counters(sum), paced(ctx, p, func(found []string) (int, error) {
		keys := make([]sumKey, len(found))
		for i, at := range found {
			key, _ := format.ParsePlace(at)
			keys[i] = sumKey{sum, key}
		}
		return len(found), t.removeEmpty(ctx, n, keys)
	}))
}

func emptyPairs(r kv.Reader, pairs [][]byte) (empty [][]byte, _ error) {
	items, err := r.GetMany(pairs)
	for pair := range slices.Chunk(items, 2) {
		count, countOK := parseCounter(pair[0])
		amount, amountOK := parseCounter(pair[1])
		if countOK && amountOK && count == 0 && amount == 0 {
			empty = append(empty, pair[0].Key, pair[1].Key)
		}
	}
	return empty, err
}

// errOvertaken means that a sum was repaired or dropped since a snapshot.
var errOvertaken = errors.New("kvtable: the sum has changed since it was compared")

// checkSums makes the counters agree with the amounts that the records list. Every writer changes
// both alike, so what they differ by at one moment can be added later, while the sum is in use.
func (t *table) checkSums(ctx context.Context, n *kv.Node, p pace, wrong *int) error {
	for again := t.hasSum(); again; {
		sums, err := t.compareSums(ctx, n, p)
		if err != nil {
			return err
		}
		again = false
		for _, c := range sums {
			err := c.mend(ctx, n, wrong)
			if errors.Is(err, errOvertaken) {
				again = true
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// compareSums reads the records and the counters of all sums, as they were at one moment.
func (t *table) compareSums(ctx context.Context, n *kv.Node, p pace) ([]*comparison, error) {
	all := comparisons{table: t}
	err := t.foldAtOneMoment(ctx, n, "compare sums", p, false, &all)
	return all.sums, err
}

// comparisons is the fold of a table's records and counters.
type comparisons struct {
	table *table
	sums  []*comparison
}

// comparison is what the records list for a sum, and what its counters hold.
type comparison struct {
	*index
	number  int
	repairs int64 // what Layout.Repairs has held at the beginning
	base    string
	want    tally
	has     map[string]counter // by the keys of the store
}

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

// begin finds the sums, and returns the prefixes of the keys that it needs.
func (all *comparisons) begin(tx *kv.ReadTx) (bases []string, _ error) {
	t := all.table
	all.sums = nil
	for _, x := range t.indexes {
		if !x.sum {
			continue
		}
		it, s, err := t.withSchema(tx, t.keys.Repairs(x.name))
		if err != nil {
			return nil, err
		} else if stored := s.Named(x.name); stored.Kept() && x.isKindOf(stored) {
			c := &comparison{index: x, number: stored.Number, base: t.keys.Counters(x.name),
				want: tally{}, has: map[string]counter{}}
			c.repairs, _ = parseCounter(it)
			all.sums, bases = append(all.sums, c), append(bases, c.base)
		}
	}
	if bases != nil {
		bases = append(bases, t.keys.Records())
	}
	slices.Sort(bases)
	return bases, nil
}

func (all *comparisons) add(it kv.Item, sign int64) error {
	for _, c := range all.sums {
		if !bytes.HasPrefix(it.Key, []byte(c.base)) {
			continue
		} else {
			value, ok := parseCounter(it)
			if sign > 0 {
				c.has[string(it.Key)] = counter{value, !ok}
			} else {
				delete(c.has, string(it.Key))
			}
		}
		return nil
	}
	rec, err := all.table.parse(it)
	for _, c := range all.sums {
		for key, amount := range rec.In(c.number).Amounts {
			c.want.add(key, sign, sign*amount)
		}
	}
	return err
}

// mend corrects the counters, and removes those that count nothing.
func (c *comparison) mend(ctx context.Context, n *kv.Node, mended *int) error {
	var unused []sumKey
	for stored := range c.has {
		if key, _ := format.ParsePlace(stored[len(c.base):]); c.want[key] == nil ||
			c.want[key].count == 0 {
			c.want.add(key, 0, 0)
			unused = append(unused, sumKey{c.name, key})
		}
	}
	var all [][]miscount
	for key, total := range c.want {
		if !total.amount.IsInt64() {
			return fmt.Errorf("%w: key %s of %s", kv.ErrOverflow, coreKey{key}.quoted(), c.title())
		}
		count, amount := c.table.keys.CounterPair(c.name, key)
		var wrong []miscount
		for _, m := range []miscount{{count, c.has[string(count)], total.count},
			{amount, c.has[string(amount)], total.amount.Int64()}} {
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
	return c.table.removeEmpty(ctx, n, unused)
}

// correct adds what counters lack. Each step raises the number of repairs, so that neither another
// Check nor a step that is repeated adds the same difference again.
func (c comparison) correct(
	ctx context.Context, n *kv.Node, wrong [][]miscount, mended *int,
) error {
	x, t := c.index, c.table
	for some := range slices.Chunk(wrong, stepSize) {
		if err := transact(ctx, n, func(tx *kv.Tx) error {
			it, s, err := t.withSchema(tx, t.keys.Repairs(x.name))
			if err != nil {
				return err
			}
			repairs, _ := parseCounter(it)
			now := s.Named(x.name)
			if repairs != c.repairs || now.Number != c.number || now.Dropped {
				return errOvertaken
			}
			tx.Set(it.Key, strconv.AppendInt(nil, repairs+1, 10))
			for _, m := range slices.Concat(some...) {
				it, err := lookUp(tx, m.key)
				if err != nil {
					return err
				}
				// The difference may wrap around, which cancels out in the result. Writers cannot
				// have added to a counter that is no number.
				value, _ := parseCounter(it)
				value += m.want - m.value
				if m.garbled {
					value = m.want
				}
				tx.Set(m.key, strconv.AppendInt(nil, value, 10))
			}
			return nil
		}); err != nil {
			return err
		}
		c.repairs, *mended = c.repairs+1, *mended+len(some)
	}
	return nil
}
