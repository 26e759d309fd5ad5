package steps

import (
	"context"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// SumKey is one key of one sum.
type SumKey struct{ Sum, Key string }

// SumKeysOf returns the keys under which a record is counted.
func SumKeysOf(s format.Schema, rec *format.Record) (keys []SumKey) {
	for _, x := range s.Indexes {
		if x.Sum && x.Kept() {
			for key := range rec.In(x.Number).Amounts {
				keys = append(keys, SumKey{x.Name, key})
			}
		}
	}
	return keys
}

// RemoveEmptyCounters deletes the counters of those keys for which both are 0. It looks outside a
// transaction first, so that it does not conflict with the writers of a key that is in use.
func RemoveEmptyCounters(ctx context.Context, n *kv.Node, t *table.Table, keys []SumKey) error {
	distinct := map[SumKey]bool{}
	for _, k := range keys {
		distinct[k] = true
	}
	for some := range slices.Chunk(slices.Collect(maps.Keys(distinct)), Size) {
		var pairs [][]byte
		for _, k := range some {
			count, amount := t.Keys.CounterPair(k.Sum, k.Key)
			pairs = append(pairs, count, amount)
		}
		if err := removeEmptyPairs(ctx, n, pairs); err != nil {
			return err
		}
	}
	return nil
}

// removeEmptyPairs is one step of RemoveEmptyCounters.
func removeEmptyPairs(ctx context.Context, n *kv.Node, pairs [][]byte) error {
	var empty [][]byte
	err := Persist(ctx, func() (err error) {
		empty, err = emptyPairs(n.Reader(ctx, kv.Linearizable()), pairs)
		return err
	})
	if err != nil {
		return err
	}
	if len(empty) == 0 {
		return nil
	}
	return Transact(ctx, n, func(tx *kv.Tx) error {
		stillEmpty, err := emptyPairs(tx, empty)
		if err != nil {
			return err
		}
		for _, key := range stillEmpty {
			tx.Delete(key)
		}
		return nil
	})
}

// emptyPairs takes the keys of counters, each count followed by its amount. It returns the pairs in
// which both are 0.
func emptyPairs(r kv.Reader, pairs [][]byte) (empty [][]byte, _ error) {
	items, err := r.GetMany(pairs)
	if err != nil {
		return nil, err
	}
	for pair := range slices.Chunk(items, 2) {
		count, countOK := table.ParseCounter(pair[0])
		amount, amountOK := table.ParseCounter(pair[1])
		if countOK && amountOK && count == 0 && amount == 0 {
			empty = append(empty, pair[0].Key, pair[1].Key)
		}
	}
	return empty, nil
}
