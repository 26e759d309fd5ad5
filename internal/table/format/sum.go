package format

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Counted returns what a record lists in a sum: its key, followed by its amount.
func Counted(key string, amount int64) string { return key + strconv.FormatInt(amount, 10) }

// ParseCounted undoes Counted. What is not valid counts for nothing. That includes math.MinInt64,
// which could not be subtracted again.
func ParseCounted(text string) (key string, amount int64, valid bool) {
	end := strings.LastIndexByte(text, '#') + 1
	amount, err := strconv.ParseInt(text[end:], 10, 64)
	return text[:end], amount, err == nil && end > 0 && amount != math.MinInt64
}

// Amounts yields the keys and the amounts with which the counters of a sum include a record. The
// listing may be nil.
func (x *Listing) Amounts(yield func(key string, amount int64) bool) {
	for i := 0; x != nil && i < len(x.Keys); i++ {
		if key, amount, valid := ParseCounted(x.Keys[i]); valid && !yield(key, amount) {
			return
		}
	}
}

// Fits reports whether a listing is one that a writer of an index or a sum could have made.
func (x *Listing) Fits(index Index) bool {
	invalid := func(text string) bool {
		_, _, valid := ParseCounted(text)
		return !valid
	}
	if !index.Sum {
		return true
	}
	return (index.Multi || len(x.Keys) <= 1) && !slices.ContainsFunc(x.Keys, invalid)
}

// Counters returns the prefix of a sum's counters.
func (l Layout) Counters(sum string) string { return l.Prefix + countersPart + sum + "/" }

// Repairs counts the transactions that have repaired the counters of a sum.
func (l Layout) Repairs(sum string) []byte { return []byte(l.Prefix + "b/" + sum + "/repairs") }

// CounterPair returns the keys that hold how many records have a key in a sum, and the sum of their
// amounts. They share a slot, so that one request reads both at one moment. A counter that does not
// exist is 0. ParsePlace finds the key in what follows Counters.
func (l Layout) CounterPair(sum, key string) (count, amount []byte) {
	tag := ""
	if !l.Partitioned {
		tag = "{" + strconv.Itoa(int(cluster.KeySlot([]byte(key)))) + "}"
	}
	count = l.inIndex(countersPart, sum, key, len(" n")+len(tag))
	count = append(append(append(count, ' '), tag...), 'n')
	amount = slices.Clone(count)
	amount[len(amount)-1] = 's'
	return count, amount
}

// addTo changes the counters of a key. Its writes are reserved, so that a full store can still
// delete a record.
func (l Layout) addTo(tx *kv.Tx, sum, key string, count, amount int64) {
	if count == 0 && amount == 0 {
		return
	}
	countKey, amountKey := l.CounterPair(sum, key)
	if count != 0 {
		tx.Add(countKey, count, kv.Reserved())
	}
	if amount != 0 {
		tx.Add(amountKey, amount, kv.Reserved())
	}
}

// recount moves a record in the counters of a sum. Either listing may be nil.
func (l Layout) recount(tx *kv.Tx, sum string, had, now *Listing) {
	add := func(key string, count, amount int64) { l.addTo(tx, sum, key, count, amount) }
	type counted struct {
		key    string
		amount int64
	}
	gained := make([]counted, 0, 4)
	for key, amount := range now.Amounts {
		gained = append(gained, counted{key, amount})
	}
	for key, old := range had.Amounts {
		i := slices.IndexFunc(gained, func(c counted) bool { return c.key == key })
		if i < 0 {
			add(key, -1, -old)
			continue
		}
		if next := gained[i].amount; (old < 0) == (next < 0) {
			add(key, 0, next-old) // two steps could overflow on their way to a sum that fits
		} else {
			add(key, 0, -old) // their difference may not fit, and both steps go the same way
			add(key, 0, next)
		}
		gained = slices.Delete(gained, i, i+1)
	}
	for _, c := range gained {
		add(c.key, 1, c.amount)
	}
}
