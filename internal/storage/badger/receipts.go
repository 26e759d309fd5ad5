package badger

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/record"
)

// DueReceipts implements storage.Receipts.
func (e *Engine) DueReceipts(now int64) (due []storage.DueSlot) {
	c := e.stored()
	c.mu.RLock()
	for i := range c.stats.Shards {
		for slot, p := range c.stats.Shards[i].Hidden.Periods {
			if p.First <= now {
				due = append(due, storage.DueSlot{Slot: slot, Cutoff: min(now, p.Last)})
			}
		}
	}
	c.mu.RUnlock()
	slices.SortFunc(due, func(a, b storage.DueSlot) int { return cmp.Compare(a.Slot, b.Slot) })
	return due
}

// lacksReceipt reports whether a key is that of a receipt which the database cannot hold, even with
// the changes in d. That is so for most new receipts, and it saves their lookups. d may be nil.
func (c *content) lacksReceipt(key []byte, d *stats.Delta) bool {
	at, isReceipt := record.ReceiptTime(key[layout.SlotSize:])
	if !isReceipt || !layout.IsHidden(key) {
		return false
	}
	slot := layout.SlotOf(key)
	if d != nil && !d.Shard(slot.Shard()).Hidden.Lacks(slot, at) {
		return false
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.stats.Shards[slot.Shard()].Hidden.Lacks(slot, at)
}

// storedReceipt is a receipt in the database.
type storedReceipt struct {
	key   []byte // with the slot
	state layout.State
}

// noReceipt stands for the time of the next receipt if there is none.
const noReceipt = math.MaxInt64

// receipts returns up to limit receipts of a slot whose time is at most until, and the time of the
// next one. It keeps to the slot's period. Badger would be slow to pass the deleted keys before
// that, and the many old versions of the intents behind it.
func (c *content) receipts(
	slot cluster.Slot, until int64, limit int,
) (list []storedReceipt, next int64, err error) {
	pin := c.pins.Begin()
	defer c.pins.End(pin)
	c.mu.RLock()
	p, ok := c.stats.Shards[slot.Shard()].Hidden.Periods[slot]
	c.mu.RUnlock()
	next = noReceipt
	if !ok {
		return nil, next, nil
	}
	from, prefix := receiptKeys(slot, p)
	seq := c.readSeq.Load()
	err = c.eachWith(prefix, slot.Shard(), from, seq, func(key []byte, st layout.State) bool {
		at, receipt := record.ReceiptTime(key[layout.SlotSize:])
		switch {
		case st.Kind != layout.KindEntry || !receipt:
		case at > until || len(list) == limit:
			next = at
			return false
		default:
			list = append(list, storedReceipt{bytes.Clone(key), st})
		}
		return true
	})
	return list, next, err
}

// receiptKeys returns the lowest key that a receipt of a period can have, and what all such keys
// begin with.
func receiptKeys(slot cluster.Slot, p stats.Period) (first, prefix []byte) {
	first = layout.Key(nil, slot, record.ReceiptKey(slot, record.ReceiptID{}.At(p.First)))
	// The byte behind the time differs, so the prefix ends there at the latest.
	last := layout.Key(nil, slot, record.ReceiptKey(slot, record.ReceiptID{6: 1}.At(p.Last)))
	n := 0
	for first[n] == last[n] {
		n++
	}
	return first, first[:n]
}

// ReceiptKeys implements storage.Receipts.
func (e *Engine) ReceiptKeys(slot cluster.Slot, max int) (keys [][]byte, err error) {
	c, err := e.useStored()
	if err != nil {
		return nil, err
	}
	defer c.release()
	list, _, err := c.receipts(slot, noReceipt, max)
	for _, r := range list {
		keys = append(keys, r.key[layout.SlotSize:])
	}
	return keys, err
}

// DropReceipts implements storage.Receipts. Others can commit between two steps.
func (e *Engine) DropReceipts(slots []storage.DueSlot) error {
	for len(slots) > 0 {
		if err := e.do(func(c *content) (err error) {
			if slots, err = c.dropReceipts(slots); err != nil {
				return fmt.Errorf("drop receipts: %w", diskerr.Explain(e.o.Dir, err))
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// slotCost is the work of looking at a slot, counted in removed keys.
const slotCost = 8

// dropReceipts commits one step of DropReceipts, and returns the slots that are left.
func (c *content) dropReceipts(slots []storage.DueSlot) ([]storage.DueSlot, error) {
	b := c.begin()
	defer b.discard()
	firsts, removed := map[cluster.Slot]int64{}, false
	for budget := purgeStep; budget > 0 && len(slots) > 0; budget -= slotCost {
		slot := slots[0].Slot
		cutoff, _, err := c.get(layout.Key(nil, slot, record.CutoffKey(slot)), nil)
		if err != nil {
			return nil, err
		}
		list, next, err := c.receipts(slot, record.CutoffTime(cutoff.Value), budget)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			if err := b.remove(r.key, r.state); err != nil {
				return nil, err
			}
			removed = true
		}
		firsts[slot] = next
		if budget -= len(list); budget > 0 {
			slots = slots[1:]
		}
	}
	if removed {
		if err := b.commitBase(c.base.LSN); err != nil {
			return nil, err
		}
	}
	c.narrow(firsts)
	return slots, nil
}

// narrow notes the time of the first receipt that is left in some slots.
func (c *content) narrow(firsts map[cluster.Slot]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for slot, first := range firsts {
		periods := c.stats.Shards[slot.Shard()].Hidden.Periods
		if first == noReceipt {
			delete(periods, slot)
		} else {
			periods[slot] = stats.Period{First: first, Last: periods[slot].Last}
		}
	}
}
