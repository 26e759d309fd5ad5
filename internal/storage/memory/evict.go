package memory

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

const (
	// The hand leaves out the newest entries, one byte in youngShare. In plain SIEVE it comes up to
	// the last write, and evicts entries that nobody has had the time to read.
	youngShare = 10
	// A pass ends when less than one byte in routeShare lies between the hand and those entries.
	routeShare = 32
	// A pass also ends when it has seen passLength times as many bytes as the cache has. While no
	// new entry is read, the hand never catches up, and would leave old ones behind it for ever.
	passLength = 16
	// After so many passes without a victim, readers are faster than the hand, and it spares
	// nothing.
	patientPasses = 3
)

var _ storage.Evicter = (*Engine)(nil)

// hand is the progress of eviction. It goes over the blocks of all shards, from old to new.
type hand struct {
	pass  uint64        // counts from 1
	seen  int64         // evictable bytes that this pass has come across
	route []stop        // the next blocks
	last  stop          // where the last victims are
	next  cluster.Shard // where Compact goes on
}

// stop names a block. It does not point to it, because that would keep a dropped table's data.
type stop struct {
	seq    uint64
	newest cluster.LSN
	bytes  int64
	number uint32
	shard  cluster.Shard
}

// blockAt returns the block of a stop, or nil if it is gone or has got newer entries.
func (t *table) blockAt(s stop) *block {
	if int(s.number) >= len(t.blocks) {
		return nil
	}
	b := t.blocks[s.number]
	if b == nil || b.seq != s.seq || b.cache == nil || b.cache.newest != s.newest {
		return nil
	}
	return b
}

// Budget implements storage.Evicter.
func (e *Engine) Budget() *storage.Budget { return e.cfg.budget }

// Held implements storage.Evicter.
func (e *Engine) Held() int64 { return e.held.Load() }

// Usage implements storage.Evicter.
func (e *Engine) Usage() (u storage.Usage) {
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		u.Evictable += sh.cached.bytes
		u.Tombstones += sh.tombBytes
		u.Kept += sh.live - sh.cached.bytes - sh.tombBytes
		sh.mu.RUnlock()
	}
	u.ScanIndexes = e.cfg.indexes.Load()
	return u
}

// Victims implements storage.Evicter. It returns the unread entries of one block, however many
// bytes are wanted: memory is freed a block at a time.
func (e *Engine) Victims(slots *storage.SlotMask, _ int64) ([]storage.Victim, error) {
	h := &e.hand
	for began := h.pass; !e.closed.Load(); {
		if len(h.route) == 0 && !e.planRoute(slots) {
			return nil, nil
		}
		h.last, h.route = h.route[0], h.route[1:]
		h.seen += h.last.bytes
		var victims []storage.Victim
		sh := &e.shards[h.last.shard]
		sh.lock()
		if b := sh.blockAt(h.last); b != nil {
			victims = sh.sift(b, slots[h.last.shard], h.pass-began < patientPasses)
			sh.leaveBehind(b, h.pass)
		}
		sh.mu.Unlock()
		if len(victims) > 0 {
			return victims, nil
		}
	}
	return nil, storage.ErrClosed
}

// planRoute lists the blocks that the hand visits next. It begins a new pass if this one is over.
// It returns false if the slots have no evictable entries.
func (e *Engine) planRoute(slots *storage.SlotMask) bool {
	h := &e.hand
	for fresh := h.pass == 0; ; fresh = true {
		if fresh {
			h.pass, h.seen = h.pass+1, 0
		}
		route, ahead, total := e.blocksAhead(slots)
		slices.SortFunc(route, func(a, b stop) int { return cmp.Compare(a.newest, b.newest) })
		n, young := len(route), int64(0)
		for ; n > 0 && young*youngShare < total; n-- {
			young += route[n-1].bytes
		}
		if fresh || (ahead-young)*routeShare > total && h.seen < passLength*total {
			h.route = route[:min(len(route), max(n, 1))]
			return len(h.route) > 0
		}
	}
}

// blocksAhead returns the blocks with evictable entries of the slots that this pass has not seen.
// ahead is the size of their evictable entries. total includes the blocks behind the hand.
func (e *Engine) blocksAhead(slots *storage.SlotMask) (route []stop, ahead, total int64) {
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		for _, b := range sh.order {
			c := b.cache
			if c == nil || c.bytes == 0 || c.slots&slots[i] == 0 {
				continue
			}
			bytes := int64(c.bytes)
			total += bytes
			if c.pass != e.hand.pass {
				route = append(route, stop{b.seq, c.newest, bytes, b.number, cluster.Shard(i)})
				ahead += bytes
			}
		}
		sh.mu.RUnlock()
	}
	return route, ahead, total
}

// sift returns a block's evictable entries of the slots. With spare, it leaves out those that were
// read. Afterwards all count as unread.
func (t *table) sift(b *block, slots uint64, spare bool) []storage.Victim {
	c := b.cache
	victims := make([]storage.Victim, 0, b.entries-len(b.dead))
	c.slots = 0
	t.eachEvictable(b, func(off int) {
		raw := b.data[off:]
		slot := record.HeadOf(raw).Slot()
		c.slots |= slotBit(slot)
		if slots&slotBit(slot) != 0 && !(spare && c.wasRead(off)) {
			victims = append(victims,
				storage.Victim{Slot: slot, Key: record.KeyOf(raw), LSN: record.LSNOf(raw)})
		}
	})
	clear(c.read)
	return victims
}

// eachEvictable calls f with the offset of each live evictable record of a block.
func (t *table) eachEvictable(b *block, f func(off int)) {
	dead, off := newDeadSet(b.dead, len(b.data)), 0
	if b == t.victim {
		off = t.off // the cleaner has moved what lies before
	}
	for ; off < len(b.data); off += record.SizeOf(b.data[off:]) {
		if record.HeadOf(b.data[off:]).Evictable() && !dead.has(off) {
			f(off)
		}
	}
}

// leaveBehind notes that the hand has been at a block. Nothing more is appended to the block.
func (t *table) leaveBehind(b *block, pass uint64) {
	if t.cached.pass != pass {
		t.cached.pass, t.cached.survivors = pass, nil
	}
	b.cache.pass = pass
	if b == t.active {
		t.seal()
	}
}

// Sweep implements storage.Evicter. It moves the survivors out of the last victims' block.
func (e *Engine) Sweep() (err error) {
	at := e.hand.last
	for more := true; more && err == nil; {
		more, err = e.shards[at.shard].sweepSome(at)
	}
	if err != nil {
		return fmt.Errorf("sweep shard %d: %w", at.shard, err)
	}
	return nil
}

// sweepSome does as much of Sweep as may be done under the lock at a time.
func (sh *shard) sweepSome(at stop) (more bool, err error) {
	sh.lock()
	defer sh.mu.Unlock()
	for spent := 0; spent < settleStep; {
		b := sh.blockAt(at)
		if b == nil || b == sh.active || b.deadBytes*squeezeShare < len(b.data) {
			return false, nil
		}
		if sh.victim == nil { // a block that the cleaner has begun must be finished first
			sh.choose(b)
		}
		n, err := sh.cleanSome(settleStep - spent)
		if err != nil {
			return false, err
		}
		spent += n
	}
	return true, nil
}

// Compact implements storage.Evicter. The shards take turns.
func (e *Engine) Compact(target, percent int64) error {
	for idle := 0; idle < cluster.NumShards && e.held.Load() > target; e.hand.next++ {
		sh := &e.shards[e.hand.next]
		_, more, err := sh.settleSome(func() int64 {
			return sh.live * percent / 100
		}, worthCleaning)
		if err != nil {
			return fmt.Errorf("compact shard %d: %w", e.hand.next, err)
		}
		idle++
		if more {
			idle = 0
		}
	}
	return nil
}
