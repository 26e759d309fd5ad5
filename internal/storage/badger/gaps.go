package badger

import (
	"bytes"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// A deleted key stays in the tables for a while: first as a tombstone, for replicas, and then as
// one of Badger's own deletion marks. Every scan passes it. If an application uses a slot as a
// queue, there are as many dead keys in front of it as there were messages. So when a scan has
// passed many dead keys, later scans note the ranges without live keys, and leave them out. Writers
// report each key that comes to life in such a slot. The key index has deletion marks too, and is
// watched like one more slot (index_scan.go).
//
// A cursor passes Badger's marks unseen, so only a scan's time tells of them. But a scan also takes
// long if it loses its processor. So any busy slot may be watched, and that must cost little: a
// scan shares the content's lock for a moment when it begins, and locks it only to note a gap.

const (
	// When a scan passes gapKeys dead keys in a row, or takes gapTime for fewer, its slot is
	// watched.
	gapKeys = 256
	gapTime = time.Millisecond
	// gapSlots is how many slots are watched.
	gapSlots = 1024
	// maxIndexGaps is MaxRanges for the key index, which has the queues of all slots.
	maxIndexGaps = 4096
	// gapIdle is the time after which a slot that nobody scans is no longer watched.
	gapIdle = time.Minute
)

// live tells the watched slots which keys a delta has brought to life. The caller holds the
// content's lock.
func (c *content) live(d *stats.Delta) {
	if len(c.gaps) == 0 {
		return
	}
	index := c.gaps[indexSlot]
	if !d.CollectsBorn { // the delta began before a slot was watched, and has collected no keys
		if index != nil && len(d.Counts) > 0 {
			index.BornUnseen()
		}
		for slot := range d.Counts {
			if g := c.gaps[slot]; g != nil {
				g.BornUnseen()
			}
		}
		return
	}
	for _, key := range d.Born {
		if g := c.gaps[layout.SlotOf([]byte(key))]; g != nil {
			g.Born(key)
		}
		if index != nil {
			index.Born(string(rune(layout.IndexPrefix)) + key[layout.SlotSize:])
		}
	}
}

// watchSlot starts watching a slot.
func (c *content) watchSlot(slot cluster.Slot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gaps[slot] != nil {
		return
	}
	if c.gaps == nil || len(c.gaps) == gapSlots {
		// Running scans keep theirs, which nobody else sees.
		c.gaps = map[cluster.Slot]*cache.SlotGaps{}
	}
	g := &cache.SlotGaps{}
	if slot == indexSlot {
		g.Limit = maxIndexGaps
	}
	g.Used.Store(time.Now())
	c.gaps[slot] = g
	c.watches.Store(true)
}

// forgetGaps stops watching slots that nobody scans any more.
func (c *content) forgetGaps() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for slot, g := range c.gaps {
		if g.Scans.Load() > 0 {
			continue
		}
		g.Recent = nil
		if time.Since(g.Used.Load()) > gapIdle {
			delete(c.gaps, slot)
		}
	}
	c.watches.Store(len(c.gaps) > 0)
}

// passing is where a scan stands in its slot.
type passing struct {
	c    *content
	slot cluster.Slot
	seq  uint64 // the scan reads at this sequence number

	g      *cache.SlotGaps // nil: the slot is not watched
	gaps   cache.GapList   // g.list at seq
	births int             // g.births at seq

	from  []byte    // where the present series of dead keys began; backwards, its upper end
	since time.Time // when it began
	dead  int
	total int // dead keys that the scan has passed

	scan    scanCheck
	reverse bool
	edge    []byte // the scan has verified all that it has read before it came to this key
}

// pass begins a scan of a slot at the key start.
func (c *content) pass(slot cluster.Slot, start []byte) *passing {
	p := &passing{c: c, slot: slot}
	if c.watches.Load() {
		c.mu.RLock()
		if p.g = c.gaps[slot]; p.g != nil {
			p.gaps, p.births = p.g.List, p.g.Births
			p.g.Scans.Add(1)
		}
		p.seq = c.readSeq.Load()
		c.mu.RUnlock()
	} else {
		p.seq = c.readSeq.Load()
	}
	p.since = time.Now()
	if p.g != nil {
		p.g.Used.Store(p.since)
		p.from = bytes.Clone(start)
	}
	return p
}

// skip notes that the scan passes a dead key.
func (p *passing) skip() {
	p.dead++
	p.total++
}

// begin begins a series of dead keys, possibly of none, after a live key.
func (p *passing) begin(live []byte) {
	p.since, p.dead = time.Now(), 0
	if p.g != nil {
		p.from = append(append(p.from[:0], live...), 0)
	}
}

// next returns the key at which the scan starts looking.
func (p *passing) next(start []byte) []byte {
	if to := p.jump(); to != nil {
		return to
	}
	return start
}

// jump returns the end of a gap that contains the present position. It returns nil if none is
// known.
func (p *passing) jump() []byte { return p.gaps.End(p.from) }

// beginBelow is begin for a scan that goes backwards.
func (p *passing) beginBelow(live []byte) {
	p.since, p.dead = time.Now(), 0
	if p.g != nil {
		p.from = append(p.from[:0], live...)
	}
}

// jumpBack returns the start of a gap that reaches up to a key. It returns nil if none is known.
func (p *passing) jumpBack(key []byte) []byte { return p.gaps.Start(key) }

// alive ends a series of dead keys, at a live key or at the end of the scan.
func (p *passing) alive(at []byte) {
	if p.long() {
		p.note(string(p.from), string(at))
	}
}

// long reports whether the present series of dead keys is worth a note.
func (p *passing) long() bool { return p.dead >= gapKeys || time.Since(p.since) >= gapTime }

// note notes a gap that the scan has passed, or starts watching the slot.
func (p *passing) note(from, to string) {
	if p.g == nil {
		p.c.watchSlot(p.slot)
		return
	}
	if p.verifyGap([]byte(from), []byte(to)) != nil { // the scan's own check reports it
		return
	}
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	n := cache.Gap{From: from, To: to}
	born, known := p.g.BornSince(p.births)
	for _, key := range born {
		if key >= n.From {
			n.To = min(n.To, key)
		}
	}
	if known && n.From < n.To {
		p.g.Add(n)
	}
}

// verifyGap verifies the part of a gap that the scan has read last. Other scans skip a gap at once,
// so this cannot wait.
func (p *passing) verifyGap(from, to []byte) error {
	reached, isNew := to, bytes.Compare(to, p.edge) > 0
	if p.reverse {
		reached, isNew = from, bytes.Compare(from, p.edge) < 0
	}
	if !isNew {
		return nil
	}
	if err := p.scan.verify(p.edge, reached); err != nil {
		return err
	}
	p.edge = reached
	return nil
}

// end ends the scan.
func (p *passing) end() {
	p.c.visited.Add(int64(p.total))
	if p.g != nil {
		p.g.Scans.Add(-1)
	}
}
