package format

import (
	"bytes"
	"math"
	"slices"

	"github.com/hessonite/kv"
)

// Delete deletes a record with its entries, claims and marks, and takes it out of the sums.
func (l Layout) Delete(tx *kv.Tx, s Schema, old *Record) {
	for _, x := range s.Indexes {
		if x.Sum && x.Kept() {
			l.recount(tx, x.Name, old.In(x.Number), nil)
		}
	}
	l.deleteKeys(tx.Delete, s, old)
}

// DeleteMany is Delete for several records. It lowers each counter once.
func (l Layout) DeleteMany(tx *kv.Tx, s Schema, records []*Record) {
	for _, x := range s.Indexes {
		if x.Sum && x.Kept() {
			l.subtractFromSum(tx, x, records)
		}
	}
	var keys [][]byte
	for _, old := range records {
		l.deleteKeys(func(key []byte) { keys = append(keys, key) }, s, old)
	}
	// In their order, the store's searches for them take the same paths.
	slices.SortFunc(keys, bytes.Compare)
	for _, key := range keys {
		tx.Delete(key)
	}
}

// deleteKeys calls drop with the key of a record, and with those of all that belongs to it.
func (l Layout) deleteKeys(drop func(key []byte), s Schema, old *Record) {
	for _, x := range s.Indexes {
		had := old.In(x.Number)
		if had == nil || !x.Kept() {
			continue
		}
		if !x.Sum {
			l.dropKeys(drop, x, old.ID, had, nil)
		}
		if had.Marked {
			drop(l.Mark(x.Name, old.ID))
		}
	}
	for _, m := range old.Markers {
		drop(l.Marker(m.Migration, old.ID))
	}
	drop(l.Record(old.ID))
}

// subtractFromSum takes records out of a sum.
func (l Layout) subtractFromSum(tx *kv.Tx, sum Index, records []*Record) {
	type total struct {
		key           string
		count, amount int64
	}
	var totals []total
	places := map[string]int{}
	for _, old := range records {
		for key, amount := range old.In(sum.Number).Amounts {
			i, known := places[key]
			if !known || !canAdd(totals[i].amount, amount) {
				i = len(totals)
				places[key] = i
				totals = append(totals, total{key: key})
			}
			totals[i].count++
			totals[i].amount += amount
		}
	}
	for _, t := range totals {
		l.addTo(tx, sum.Name, t.key, -t.count, -t.amount)
	}
}

// canAdd reports whether the sum of two amounts is one that can be subtracted.
func canAdd(a, b int64) bool {
	if b > 0 {
		return a <= math.MaxInt64-b
	}
	return a >= -math.MaxInt64-b
}

// CostOfDeletion returns how many writes Delete takes at most, and about how many bytes they have.
func (r *Record) CostOfDeletion(s Schema) (writes, bytes int) {
	const prefixSize = 64
	writes = 1 + len(r.Markers)
	for _, x := range s.Indexes {
		had := r.In(x.Number)
		if had == nil || !x.Kept() {
			continue
		}
		each := 1
		if x.Sum || had.Claimed {
			each = 2
		}
		writes += each * len(had.Keys)
		for _, key := range had.Keys {
			bytes += each * len(key)
		}
		if had.Marked {
			writes++
		}
	}
	return writes, bytes + writes*(prefixSize+len(r.ID))
}
