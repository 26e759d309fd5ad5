package storage

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

// TxnCounts holds the keys of intents and decisions, or a change of them. Engines implement TxnKeys
// with it. It is nil while it is empty, so that a burst of transactions leaves no memory behind.
type TxnCounts map[txnKey]int64

type txnKey struct {
	slot cluster.Slot
	kind record.TxnKind
	n    uint16
}

// Note counts that an entry has come (n is 1) or gone (n is -1). It ignores any key but that of an
// intent or a decision, and reports whether it was one.
func (c *TxnCounts) Note(slot cluster.Slot, key []byte, n int64) bool {
	kind, number, ok := record.ParseTxnKey(slot, key)
	if ok {
		c.count(txnKey{slot, kind, number}, n)
	}
	return ok
}

// Add applies a change.
func (c *TxnCounts) Add(change TxnCounts) {
	for k, n := range change {
		c.count(k, n)
	}
}

func (c *TxnCounts) count(k txnKey, n int64) {
	switch n += (*c)[k]; {
	case n == 0:
		if delete(*c, k); len(*c) == 0 {
			*c = nil
		}
	case *c == nil:
		*c = TxnCounts{k: n}
	default:
		(*c)[k] = n
	}
}

// AppendKeys appends the keys to dst, in no particular order.
func (c TxnCounts) AppendKeys(dst []Key) []Key {
	for k := range c {
		dst = append(dst, Key{k.slot, record.TxnKey(k.slot, k.kind, k.n)})
	}
	return dst
}
