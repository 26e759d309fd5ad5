package memory

import (
	"bytes"

	"github.com/tidwall/btree"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// hidden is what a table knows about its hidden entries.
type hidden struct {
	count, bytes int64
	receipts     *btree.BTreeG[receipt] // nil while there are none
	txns         storage.TxnCounts
}

// receipt names a receipt. Receipts are ordered by slot, then by time.
type receipt struct {
	slot cluster.Slot
	id   record.ReceiptID
}

const (
	receiptOverhead = 32  // about how many bytes a receipt takes in the tree
	dropStep        = 256 // how many receipts are dropped under one lock
)

func (a receipt) less(b receipt) bool {
	if a.slot != b.slot {
		return a.slot < b.slot
	}
	return bytes.Compare(a.id[:], b.id[:]) < 0
}

// visible reports whether an encoded record is an entry that users see.
func visible(raw []byte) bool {
	h := record.HeadOf(raw)
	return !h.Tombstone() && !record.Hidden(h.Slot(), record.KeyOf(raw))
}

// countHidden notes that a hidden entry has come (n is 1) or gone (n is -1).
func (t *table) countHidden(slot cluster.Slot, key []byte, size int, n int64) {
	h := &t.hidden
	h.count += n
	h.bytes += n * int64(size)
	if _, ok := record.ReceiptTime(key); !ok {
		t.countTxn(slot, key, n)
		return
	}
	t.grow(n * receiptOverhead)
	r := receipt{slot: slot}
	copy(r.id[:], key[len(key)-len(r.id):])
	if n < 0 {
		h.receipts.Delete(r)
		if h.receipts.Len() == 0 {
			h.receipts = nil
		}
		return
	}
	if h.receipts == nil {
		h.receipts = btree.NewBTreeGOptions(receipt.less, btree.Options{NoLocks: true})
	}
	h.receipts.Set(r)
}

// keys returns the keys of up to max receipts of a slot, the earliest first.
func (h *hidden) keys(slot cluster.Slot, max int) (keys [][]byte) {
	if h.receipts == nil {
		return nil
	}
	h.receipts.Ascend(receipt{slot: slot}, func(r receipt) bool {
		if r.slot == slot {
			keys = append(keys, record.ReceiptKey(slot, r.id))
		}
		return r.slot == slot && len(keys) < max
	})
	return keys
}

// appendDue appends the slots of a shard that have receipts up to now.
func (h *hidden) appendDue(due []storage.DueSlot, s cluster.Shard, now int64) []storage.DueSlot {
	if h.receipts == nil {
		return due
	}
	for i := range cluster.Slot(cluster.SlotsPerShard) {
		slot := cluster.Slot(s)*cluster.SlotsPerShard + i
		h.receipts.Descend(receipt{slot, record.ReceiptID{}.At(now + 1)}, func(r receipt) bool {
			if r.slot == slot {
				due = append(due, storage.DueSlot{Slot: slot, Cutoff: min(now, r.id.Time())})
			}
			return false
		})
	}
	return due
}

// DueReceipts implements storage.Receipts.
func (e *Engine) DueReceipts(now int64) (due []storage.DueSlot) {
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		due = sh.hidden.appendDue(due, cluster.Shard(i), now)
		sh.mu.RUnlock()
	}
	return due
}

// ReceiptKeys implements storage.Receipts.
func (e *Engine) ReceiptKeys(slot cluster.Slot, max int) ([][]byte, error) {
	sh := e.shard(slot)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return sh.hidden.keys(slot, max), nil
}

// DropReceipts implements storage.Receipts.
func (e *Engine) DropReceipts(slots []storage.DueSlot) error {
	for _, due := range slots {
		sh := e.shard(due.Slot)
		for more := true; more; {
			sh.lock()
			before := sh.live
			more = sh.dropReceipts(due.Slot)
			err := sh.clean(int(before - sh.live))
			sh.mu.Unlock()
			if err != nil {
				return err
			}
		}
		e.stir()
	}
	return nil
}

// dropReceipts does one step of DropReceipts, and reports whether there may be more to do.
func (t *table) dropReceipts(slot cluster.Slot) bool {
	key := record.CutoffKey(slot)
	raw, ok := t.get(t.hash(key), key)
	if !ok {
		return false
	}
	cutoff := record.CutoffTime(entry(raw).Value)
	keys := t.hidden.keys(slot, dropStep)
	for _, key := range keys {
		if at, _ := record.ReceiptTime(key); at > cutoff {
			return false
		}
		refs, i, _ := t.find(t.hash(key), key)
		t.remove(i, refs[i])
	}
	return len(keys) == dropStep
}
