package stats

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// hidden holds the stats of a shard's hidden entries, or a change of them.
type hidden struct {
	Count, Bytes int64
	Markers      int64                   // how many of them are shard markers
	Receipts     int64                   // and how many are receipts
	Deleted      int64                   // the tombstones of receipts
	Periods      map[cluster.Slot]Period // of the slots that may have receipts
	Txns         storage.TxnCounts       // the intents and decisions
	SawTxn       bool                    // one of these, or the tombstone of one, has come
}

// Period contains the times of all receipts of a slot. Only DropReceipts narrows it.
type Period struct{ First, Last int64 }

// Note counts what a hidden key has come to hold (n is 1), or no longer holds (n is -1).
func (h *hidden) Note(key []byte, st layout.State, n int64) {
	if n > 0 && st.Kind != layout.KindNone && layout.IsTxnKey(key) {
		h.SawTxn = true
	}
	at, isReceipt := record.ReceiptTime(key[layout.SlotSize:])
	if isReceipt && st.Kind == layout.KindTombstone {
		h.Deleted += n
	}
	if st.Kind != layout.KindEntry {
		return
	}
	h.Txns.Note(layout.SlotOf(key), key[layout.SlotSize:], n)
	if record.IsSign(layout.SlotOf(key), key[layout.SlotSize:]) {
		h.Markers += n
	}
	h.Count += n
	h.Bytes += n * int64(st.Size)
	if isReceipt {
		h.Receipts += n
		if n > 0 {
			h.widen(layout.SlotOf(key), Period{at, at})
		}
	}
}

// Lacks reports whether the stats rule out a receipt with that time, and its tombstone too.
func (h *hidden) Lacks(slot cluster.Slot, at int64) bool {
	p, some := h.Periods[slot]
	return h.Deleted == 0 && (!some || at < p.First || at > p.Last)
}

func (h *hidden) add(change *hidden) {
	h.Count += change.Count
	h.Markers += change.Markers
	h.Receipts += change.Receipts
	h.Bytes += change.Bytes
	h.Deleted += change.Deleted
	h.SawTxn = h.SawTxn || change.SawTxn
	if change.Txns != nil {
		h.Txns.Add(change.Txns)
	}
	for slot, p := range change.Periods {
		h.widen(slot, p)
	}
}

func (h *hidden) widen(slot cluster.Slot, p Period) {
	if old, ok := h.Periods[slot]; ok {
		p = Period{min(p.First, old.First), max(p.Last, old.Last)}
	} else if h.Periods == nil {
		h.Periods = map[cluster.Slot]Period{}
	}
	h.Periods[slot] = p
}
