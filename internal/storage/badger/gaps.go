package badger

import (
	"bytes"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// A deleted key stays in the tables for a while: first as a tombstone, for replicas, and then as
// one of Badger's own deletion marks. Every scan passes it. If an application uses a slot as a
// queue, there are as many dead keys in front of it as there were messages. So when a scan has
// passed many dead keys, later scans note the ranges without live keys, and leave them out. Writers
// report each key that comes to life in such a slot. The key index has deletion marks too, and is
// watched like one more slot (keyscan.go).
//
// Badger passes its own marks unseen, so only a scan's time tells of them. But a scan also takes
// long if it loses its processor. So any busy slot may be watched, and that must cost little: a
// scan shares the content's lock for a moment when it begins, and locks it only to note a gap.

const (
	// When a scan passes gapKeys dead keys in a row, or takes gapTime for fewer, its slot is
	// watched.
	gapKeys = 256
	gapTime = time.Millisecond
	// maxGaps is how many ranges are remembered for a slot, and gapSlots how many slots are
	// watched. A scan can still note a range if gapBorn keys have come to life meanwhile.
	maxGaps  = 64
	gapSlots = 1024
	gapBorn  = 1024
	// maxIndexGaps is maxGaps for the key index, which has the queues of all slots.
	maxIndexGaps = 4096
	// gapIdle is the time after which a slot that nobody scans is no longer watched.
	gapIdle = time.Minute
)

// gap is a range of keys (with their slot) without a live key. to itself is not in it.
type gap struct{ from, to string }

// gapList holds gaps in order. They neither overlap nor touch. Scans read a list without a lock, so
// it is replaced, and never changed.
type gapList []gap

// slotGaps is what is known about a slot that is watched.
type slotGaps struct {
	scans atomic.Int32 // that are running; it rises only under the content's lock
	used  atomic.Int64 // when the last one began, in Unix nanoseconds
	limit int          // of the list's length; 0: maxGaps

	// The content's lock protects the rest.
	list   gapList
	births int      // counts the keys that have come to life
	recent []string // the last of those keys; they are kept only for running scans
}

// end returns the end of the gap that contains the key, or nil.
func (l gapList) end(key []byte) []byte {
	i := sort.Search(len(l), func(i int) bool { return l[i].to > string(key) })
	if i == len(l) || l[i].from > string(key) {
		return nil
	}
	return []byte(l[i].to)
}

// start returns the start of the gap that reaches up to the key, or nil.
func (l gapList) start(key []byte) []byte {
	i := sort.Search(len(l), func(i int) bool { return l[i].to >= string(key) })
	if i == len(l) || l[i].from >= string(key) {
		return nil
	}
	return []byte(l[i].from)
}

// add adds a gap, and joins it with those that it overlaps or touches.
func (g *slotGaps) add(n gap) {
	if len(g.list) == max(g.limit, maxGaps) {
		g.list = nil
	}
	g.list = slices.DeleteFunc(slices.Clone(g.list), func(x gap) bool {
		if x.to < n.from || n.to < x.from {
			return false
		}
		n = gap{min(n.from, x.from), max(n.to, x.to)}
		return true
	})
	i, _ := slices.BinarySearchFunc(g.list, n.from,
		func(x gap, from string) int { return strings.Compare(x.from, from) })
	g.list = slices.Insert(g.list, i, n)
}

// born notes that a key has come to life.
func (g *slotGaps) born(key string) {
	g.births++
	if len(g.recent) == 2*gapBorn {
		g.recent = slices.Delete(g.recent, 0, gapBorn)
	}
	if g.scans.Load() > 0 {
		g.recent = append(g.recent, key)
	} else {
		g.recent = nil
	}
	i := sort.Search(len(g.list), func(i int) bool { return g.list[i].to > key })
	if i == len(g.list) || g.list[i].from > key {
		return
	}
	g.list = slices.Clone(g.list)
	g.list[i].to = key // a later scan finds the rest again
	if key == g.list[i].from {
		g.list = slices.Delete(g.list, i, i+1)
	}
}

// bornUnseen notes that keys have come to life, and that it is not known which.
func (g *slotGaps) bornUnseen() {
	g.births++
	g.list, g.recent = nil, nil
}

// bornSince returns the keys that have come to life since g.births was births, if all are known.
func (g *slotGaps) bornSince(births int) (keys []string, known bool) {
	first := len(g.recent) - (g.births - births)
	if first < 0 {
		return nil, false
	}
	return g.recent[first:], true
}

// live tells the watched slots which keys a delta has brought to life. The caller holds the
// content's lock.
func (c *content) live(d *stats.Delta) {
	if len(c.gaps) == 0 {
		return
	}
	index := c.gaps[indexSlot]
	if !d.CollectsBorn { // the delta began before a slot was watched, and has collected no keys
		if index != nil && len(d.Counts) > 0 {
			index.bornUnseen()
		}
		for slot := range d.Counts {
			if g := c.gaps[slot]; g != nil {
				g.bornUnseen()
			}
		}
		return
	}
	for _, key := range d.Born {
		if g := c.gaps[layout.SlotOf([]byte(key))]; g != nil {
			g.born(key)
		}
		if index != nil {
			index.born(string(rune(indexPrefix)) + key[layout.SlotSize:])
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
	g := &slotGaps{}
	if slot == indexSlot {
		g.limit = maxIndexGaps
	}
	g.used.Store(time.Now().UnixNano())
	c.gaps[slot] = g
	c.watches.Store(true)
}

// forgetGaps stops watching slots that nobody scans any more.
func (c *content) forgetGaps() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for slot, g := range c.gaps {
		if g.scans.Load() > 0 {
			continue
		}
		g.recent = nil
		if time.Since(time.Unix(0, g.used.Load())) > gapIdle {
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

	g      *slotGaps // nil: the slot is not watched
	gaps   gapList   // g.list at seq
	births int       // g.births at seq

	from  []byte    // where the present series of dead keys began; backwards, its upper end
	since time.Time // when it began
	dead  int
	total int // dead keys that the scan has passed
}

// pass begins a scan of a slot at the key start.
func (c *content) pass(slot cluster.Slot, start []byte) *passing {
	p := &passing{c: c, slot: slot}
	if c.watches.Load() {
		c.mu.RLock()
		if p.g = c.gaps[slot]; p.g != nil {
			p.gaps, p.births = p.g.list, p.g.births
			p.g.scans.Add(1)
		}
		p.seq = c.readSeq.Load()
		c.mu.RUnlock()
	} else {
		p.seq = c.readSeq.Load()
	}
	p.since = time.Now()
	if p.g != nil {
		p.g.used.Store(p.since.UnixNano())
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
func (p *passing) jump() []byte { return p.gaps.end(p.from) }

// beginBelow is begin for a scan that goes backwards.
func (p *passing) beginBelow(live []byte) {
	p.since, p.dead = time.Now(), 0
	if p.g != nil {
		p.from = append(p.from[:0], live...)
	}
}

// jumpBack returns the start of a gap that reaches up to a key. It returns nil if none is known.
func (p *passing) jumpBack(key []byte) []byte { return p.gaps.start(key) }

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
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	n := gap{from, to}
	born, known := p.g.bornSince(p.births)
	for _, key := range born {
		if key >= n.from {
			n.to = min(n.to, key)
		}
	}
	if known && n.from < n.to {
		p.g.add(n)
	}
}

// end ends the scan.
func (p *passing) end() {
	p.c.visited.Add(int64(p.total))
	if p.g != nil {
		p.g.scans.Add(-1)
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
