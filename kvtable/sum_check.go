package kvtable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file repairs the counters of sums, and removes those that count nothing.

// sumKey is one key of one sum.
type sumKey struct{ sum, key string }

// sumKeysOf returns the keys under which a record is counted.
func sumKeysOf(s schema, rec *record) (keys []sumKey) {
	for _, x := range s.Indexes {
		if key, _, counted := rec.in(x.Number).Counted(); counted && x.Sum && x.Kept() {
			keys = append(keys, sumKey{x.Name, key})
		}
	}
	return keys
}

// removeEmpty deletes the counters of those keys for which both are 0. It looks outside a
// transaction first, so that it does not conflict with the writers of a key that is in use.
func (t *Table[T]) removeEmpty(ctx context.Context, n *kv.Node, keys []sumKey) error {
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
// both alike, so what they differ by in a snapshot can be added later, while the sum is in use.
func (t *Table[T]) checkSums(ctx context.Context, n *kv.Node, wrong *int) error {
	for _, x := range t.indexes {
		for x.sum {
			var c comparison
			err := persist(ctx, func() error {
				return n.Snapshot(ctx, t.Prefix(), func(tx *kv.ReadTx) (err error) {
					c, err = x.compareSum(tx)
					return err
				})
			})
			if err == nil {
				err = x.mendSum(ctx, n, c, wrong)
			}
			if err == nil {
				err = t.removeEmpty(ctx, n, c.unused)
			}
			if err == nil {
				break
			} else if !errors.Is(err, errOvertaken) {
				return err
			}
		}
	}
	return nil
}

// comparison is what a snapshot has shown of a sum.
type comparison struct {
	number  int
	repairs int64 // what Layout.Repairs has held
	wrong   [][]miscount
	unused  []sumKey // keys with a counter, and without a record
}

// miscount is a counter that held another value than it should.
type miscount struct {
	key       []byte
	has, want int64
	garbled   bool // it held no number
}

func (x *Index[T]) compareSum(tx *kv.ReadTx) (c comparison, _ error) {
	t := x.table
	it, s, err := t.withSchema(tx, t.keys.Repairs(x.name))
	stored := s.Named(x.name)
	if err != nil || !stored.Kept() || !stored.Sum {
		return c, err
	}
	c.number = stored.Number
	c.repairs, _ = parseCounter(it)
	want := tally{}
	for h, err := range t.walk(tx, span{}, 0) {
		if err != nil {
			return c, err
		} else if key, amount, counted := h.in(c.number).Counted(); counted {
			want.add(key, 1, amount)
		}
	}
	base, has := t.keys.Counters(x.name), map[string]kv.Item{}
	for it, err := range tx.Scan([]byte(base)) {
		if err != nil {
			return c, err
		}
		has[string(it.Key)] = it
		if key, _ := tableformat.ParsePlace(string(it.Key[len(base):])); want[key] == nil {
			want.add(key, 0, 0)
			c.unused = append(c.unused, sumKey{x.name, key})
		}
	}
	for key, total := range want {
		if !total.amount.IsInt64() {
			return c, fmt.Errorf("%w: key %s of %s", kv.ErrOverflow, Key{key}.quoted(), x.title())
		}
		count, amount := t.keys.CounterPair(x.name, key)
		var wrong []miscount
		for _, m := range []miscount{{key: count, want: total.count},
			{key: amount, want: total.amount.Int64()}} {
			value, ok := parseCounter(has[string(m.key)])
			if m.has, m.garbled = value, !ok; m.garbled || m.has != m.want {
				wrong = append(wrong, m)
			}
		}
		if wrong != nil {
			c.wrong = append(c.wrong, wrong)
		}
	}
	return c, nil
}

// mendSum corrects the counters. Each step raises the number of repairs, so that neither another
// Check nor a step that is repeated adds the same difference again.
func (x *Index[T]) mendSum(ctx context.Context, n *kv.Node, c comparison, mended *int) error {
	t := x.table
	for some := range slices.Chunk(c.wrong, stepSize) {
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
				if value += m.want - m.has; m.garbled {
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
