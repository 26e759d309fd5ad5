package badger

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/yield"
	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// filledSlots returns the slots that have entries which users see.
func (c *content) filledSlots() (slots []cluster.Slot) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for slot, n := range c.stats.Counts {
		if n > 0 {
			slots = append(slots, cluster.Slot(slot))
		}
	}
	return slots
}

// mergeSome does the next part of a merge, on what readers see now. It returns nil if that has
// only opened slots.
func (c *content) mergeSome(m *indexmerge.Merge) (_ *indexmerge.Step, err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	r := slotReader{c: c, txn: c.read(c.readSeq.Load())}
	defer r.close()
	if !m.Opened() {
		return nil, m.Open(r.read)
	}
	scan, err := c.beginScan(m.From(), false)
	if err != nil {
		return nil, err
	}
	s, err := m.Next(r.txn, r.read, scan.verify)
	return &s, err
}

// slotReader reads the keys of any slot with one iterator.
type slotReader struct {
	c      *content
	txn    *badger.Txn
	it     *badger.Iterator // nil before the first read
	scan   scanCheck        // of it
	passed int
	others yield.Turn
}

// read implements indexmerge.Source.
func (r *slotReader) read(slot cluster.Slot, from []byte, f func(key []byte) bool) error {
	first, end := layout.Key(nil, slot, from), layout.Key(nil, slot+1, nil)
	scan, err := r.c.beginScan(first, false)
	if err != nil {
		return err
	}
	if r.it == nil {
		r.scan = scan
		r.it = r.txn.NewIterator(badger.IteratorOptions{})
	}
	for r.it.Seek(first); r.it.Valid() && layout.SlotOf(r.it.Item().Key()) == slot; {
		x := r.it.Item()
		if layout.IsHidden(x.Key()) {
			if err := r.scan.verify(first, x.Key()); err != nil {
				return err
			}
			first = layout.PrefixEnd(layout.HiddenPrefix(slot))
			r.it.Seek(first)
			continue
		}
		if x.UserMeta()&layout.FlagTombstone == 0 && !r.c.leftOver(r.txn, x) &&
			!f(x.Key()[layout.SlotSize:]) {
			return r.scan.verify(first, x.Key())
		}
		r.passed++
		if r.passed%(8*politeKeys) == 0 {
			r.others.Give()
		}
		r.it.Next()
	}
	return r.scan.verify(first, end)
}

func (r *slotReader) close() {
	if r.it != nil {
		r.it.Close()
	}
	r.txn.Discard()
}
