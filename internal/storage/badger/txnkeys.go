package badger

import (
	"bytes"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// TxnKeys implements storage.Engine. It looks at the pending changes first. A change leaves them
// only after the stats have it, so the other order could miss one that is committed meanwhile.
func (e *Engine) TxnKeys() (keys []storage.Key) {
	for i := range e.shards {
		if p := &e.shards[i].pends; p.txns.Load() {
			keys = p.appendTxnKeys(keys)
		}
	}
	c := e.cur.Load()
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range c.stats.Shards {
		if txns := c.stats.Shards[i].Hidden.Txns; txns != nil {
			keys = txns.AppendKeys(keys)
		}
	}
	return keys
}

// appendTxnKeys appends the keys of the pending intents and decisions.
func (p *pends) appendTxnKeys(keys []storage.Key) []storage.Key {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(keys)
	for _, ch := range p.m {
		if layout.IsTxnKey(ch.Key) && ch.Meta&layout.FlagTombstone == 0 {
			key := bytes.Clone(ch.Key[layout.SlotSize:])
			keys = append(keys, storage.Key{Slot: layout.SlotOf(ch.Key), Key: key})
		}
	}
	p.txns.Store(len(keys) > before)
	return keys
}
