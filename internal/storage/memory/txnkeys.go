package memory

import (
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// txnOverhead is about how many bytes the key of an intent or a decision takes in its list.
const txnOverhead = 16

// txnHints tells which shards of the base may hold intents or decisions, so that TxnKeys need not
// wait for the locks of the others. Only TxnKeys clears a hint, under the shard's lock.
type txnHints [cluster.NumShards]atomic.Bool

func (h *txnHints) set(s cluster.Shard) {
	if !h[s].Load() { // shards share lines of the cache
		h[s].Store(true)
	}
}

// countTxn notes that a hidden entry has come (n is 1) or gone (n is -1), if it is an intent or a
// decision.
func (t *table) countTxn(slot cluster.Slot, key []byte, n int64) {
	if t.hidden.txns.Note(slot, key, n) {
		t.grow(n * txnOverhead)
		t.cfg.txnHints.set(slot.Shard())
	}
}

// TxnKeys implements storage.Engine.
func (e *Engine) TxnKeys() (keys []storage.Key) {
	for i := range e.shards {
		hint := &e.cfg.txnHints[i]
		if !hint.Load() {
			continue
		}
		sh := &e.shards[i]
		sh.mu.RLock()
		keys = sh.hidden.txns.AppendKeys(keys)
		hint.Store(len(sh.hidden.txns) > 0)
		sh.mu.RUnlock()
	}
	return keys
}
