package badger

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
)

// A deleted key stays in the tables for a while: first as a tombstone, for replicas, and then as
// one of Badger's own deletion marks. Every scan passes it. If an application uses a slot as a
// queue, there are as many dead keys in front of it as there were messages. So when a scan has
// passed many dead keys, later scans note the ranges without live keys, and leave them out. Writers
// report each key that comes to life in such a slot.

const (
	// When a scan passes gapKeys dead keys in a row, or takes gapTime for fewer, its slot is
	// watched.
	gapKeys = 256
	gapTime = time.Millisecond
	// maxGaps is how many ranges are remembered for a slot, and gapSlots how many slots are
	// watched. gapBorn is how many keys may come to life during a scan that notes a range.
	maxGaps  = 64
	gapSlots = 1024
	gapBorn  = 1024
	// gapIdle is the time after which a slot that nobody scans is no longer watched.
	gapIdle = time.Minute
)

// gap is a range of keys (with their slot) without a live key, at the sequence number seq and
// above.
type gap struct {
	from, to string // to itself is not in the gap
	seq      uint64
}

// slotGaps is what is known about a slot that is watched. The content's lock protects it.
type slotGaps struct {
	list  []gap // in order; they neither overlap nor touch
	scans map[*gapScan]struct{}
	used  time.Time
}

// gapScan is a scan of a slot that is watched.
type gapScan struct {
	born []string // keys that have come to life since it began
	void bool     // there were more than gapBorn
}

// at returns the end of the gap that contains the key, if a reader at seq may use that gap.
func (g *slotGaps) at(key string, seq uint64) (to string, ok bool) {
	i, found := slices.BinarySearchFunc(g.list, key,
		func(x gap, key string) int { return strings.Compare(x.from, key) })
	if !found {
		i--
	}
	if i < 0 || g.list[i].to <= key || g.list[i].seq > seq {
		return "", false
	}
	return g.list[i].to, true
}

// add adds a gap, and joins it with those that it overlaps or touches.
func (g *slotGaps) add(n gap) {
	if len(g.list) == maxGaps {
		g.list = nil
	}
	g.list = slices.DeleteFunc(g.list, func(x gap) bool {
		if x.to < n.from || n.to < x.from {
			return false
		}
		n = gap{min(n.from, x.from), max(n.to, x.to), max(n.seq, x.seq)}
		return true
	})
	i, _ := slices.BinarySearchFunc(g.list, n.from,
		func(x gap, from string) int { return strings.Compare(x.from, from) })
	g.list = slices.Insert(g.list, i, n)
}

// born notes that a key has come to life.
func (g *slotGaps) born(key string) {
	for s := range g.scans {
		if s.void = s.void || len(s.born) == gapBorn; !s.void {
			s.born = append(s.born, key)
		}
	}
	for i, x := range g.list {
		if x.from <= key && key < x.to {
			g.list[i].to = key // a later scan finds the rest again
			if key == x.from {
				g.list = slices.Delete(g.list, i, i+1)
			}
			return
		}
	}
}

// live tells the watched slots which keys a delta has brought to life. The caller holds the
// content's lock.
func (c *content) live(d *delta) {
	if len(c.gaps) == 0 {
		return
	}
	if !d.tells { // the delta began before a slot was watched, and has collected no keys
		for slot := range d.counts {
			if g := c.gaps[slot]; g != nil {
				g.list = nil
				for s := range g.scans {
					s.void = true
				}
			}
		}
		return
	}
	for _, key := range d.born {
		if g := c.gaps[slotOf([]byte(key))]; g != nil {
			g.born(key)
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
		c.gaps = map[cluster.Slot]*slotGaps{} // running scans keep theirs, which nobody else sees
	}
	c.gaps[slot] = &slotGaps{scans: map[*gapScan]struct{}{}, used: time.Now()}
	c.watches.Store(true)
}

// forgetGaps stops watching slots that nobody scans any more.
func (c *content) forgetGaps() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for slot, g := range c.gaps {
		if len(g.scans) == 0 && time.Since(g.used) > gapIdle {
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
	g    *slotGaps
	scan *gapScan

	from  string    // where the present series of dead keys began; backwards, its upper end
	since time.Time // when it began
	dead  int
	total int // dead keys that the scan has passed
}

// pass begins a scan of a slot at the key start.
func (c *content) pass(slot cluster.Slot, start []byte) *passing {
	p := &passing{c: c, slot: slot}
	if c.watches.Load() {
		c.mu.Lock()
		if p.g = c.gaps[slot]; p.g != nil {
			p.scan, p.g.used = &gapScan{}, time.Now()
			p.g.scans[p.scan] = struct{}{}
		}
		p.seq = c.readSeq.Load()
		c.mu.Unlock()
	} else {
		p.seq = c.readSeq.Load()
	}
	p.since = time.Now()
	if p.g != nil {
		p.from = string(start)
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
		p.from = string(live) + "\x00"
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
func (p *passing) jump() []byte {
	if p.g == nil {
		return nil
	}
	p.c.mu.RLock()
	defer p.c.mu.RUnlock()
	if to, ok := p.g.at(p.from, p.seq); ok {
		return []byte(to)
	}
	return nil
}

// beginBelow is begin for a scan that goes backwards.
func (p *passing) beginBelow(live []byte) {
	p.since, p.dead = time.Now(), 0
	if p.g != nil {
		p.from = string(live)
	}
}

// jumpBack returns the start of a gap that reaches up to a key. It returns nil if none is known.
func (p *passing) jumpBack(key []byte) []byte {
	if p.g == nil {
		return nil
	}
	p.c.mu.RLock()
	defer p.c.mu.RUnlock()
	for _, x := range p.g.list {
		if x.from < string(key) && string(key) <= x.to && x.seq <= p.seq {
			return []byte(x.from)
		}
	}
	return nil
}

// alive ends a series of dead keys, at a live key or at the end of the scan.
func (p *passing) alive(at []byte) {
	if p.long() {
		p.note(p.from, string(at))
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
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	n := gap{from, to, p.seq}
	for _, key := range p.scan.born {
		if key >= n.from {
			n.to = min(n.to, key)
		}
	}
	if !p.scan.void && n.from < n.to {
		p.g.add(n)
	}
}

// end ends the scan.
func (p *passing) end() {
	p.c.visited.Add(int64(p.total))
	if p.g != nil {
		p.c.mu.Lock()
		delete(p.g.scans, p.scan)
		p.c.mu.Unlock()
	}
}

// behind returns the first key after all keys with the prefix. There is one, because a key of data
// begins with a slot, and no slot is encoded as 0xffff.
func behind(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}
