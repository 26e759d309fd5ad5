package storage

import (
	"cmp"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// TxnCounts holds the keys of a shard's intents and decisions, or a change of them. Engines
// implement TxnKeys with it. It is nil while it is empty, so that a burst of transactions leaves no
// memory behind. Mostly it is empty or has one key, so a sorted list costs much less than a map.
type TxnCounts []txnCount

type txnCount struct {
	txnKey
	count int16
}

type txnKey struct {
	slot cluster.Slot
	kind record.TxnKind
	n    uint16
}

func (c txnCount) compare(k txnKey) int {
	return cmp.Or(cmp.Compare(c.slot, k.slot), cmp.Compare(c.kind, k.kind), cmp.Compare(c.n, k.n))
}

// Note counts that an entry has come (n is 1) or gone (n is -1). It ignores any key but that of an
// intent or a decision, and reports whether it was one.
func (c *TxnCounts) Note(slot cluster.Slot, key []byte, n int64) bool {
	kind, number, ok := record.ParseTxnKey(slot, key)
	if ok {
		c.add(txnCount{txnKey{slot, kind, number}, int16(n)})
	}
	return ok
}

// Add applies a change.
func (c *TxnCounts) Add(change TxnCounts) {
	for _, one := range change {
		c.add(one)
	}
}

func (c *TxnCounts) add(change txnCount) {
	list := *c
	switch i, found := slices.BinarySearchFunc(list, change.txnKey, txnCount.compare); {
	case !found:
		*c = slices.Insert(list, i, change)
	case list[i].count+change.count != 0:
		list[i].count += change.count
	case len(list) > 1:
		*c = slices.Delete(list, i, i+1)
	default:
		*c = nil
	}
}

// AppendKeys appends the keys to dst.
func (c TxnCounts) AppendKeys(dst []Key) []Key {
	for _, k := range c {
		dst = append(dst, Key{k.slot, record.TxnKey(k.slot, k.kind, k.n)})
	}
	return dst
}
