package badger

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/record"
)

const (
	// maxVictims is how many entries one call of Victims returns at most.
	maxVictims = 512
	// Entries without an expiry have no index. So sampleRatio times as many as are needed are taken
	// in the order of their keys, but at least minSample. The oldest of them go.
	sampleRatio = 3
	minSample   = 32
)

var _ storage.Evicter = (*Engine)(nil)

// Budget implements storage.Evicter.
func (e *Engine) Budget() *storage.Budget { return e.budget }

// Usage implements storage.Evicter. It counts what is committed.
func (e *Engine) Usage() storage.Usage {
	u, _ := e.cur.Load().usage()
	return u
}

// usage also returns the number of evictable entries.
func (c *content) usage() (u storage.Usage, count int64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range c.stats.Shards {
		sh := &c.stats.Shards[i]
		count += sh.Evictable.Count
		u.Evictable += sh.Evictable.Bytes
		u.Tombstones += sh.TombstoneBytes
		u.Kept += sh.Live - sh.Evictable.Bytes - sh.TombstoneBytes
	}
	return u, count
}

// CouldFit implements storage.Evicter. It counts what is committed.
func (e *Engine) CouldFit(slots *storage.SlotMask, size int) bool {
	c := e.cur.Load()
	c.mu.RLock()
	defer c.mu.RUnlock()
	need := int64(size)
	for i := range c.stats.Shards {
		sh := &c.stats.Shards[i]
		need += sh.Live - sh.TombstoneBytes - sh.Evictable.BytesIn(slots[i])
	}
	return need <= e.o.MaxBytes
}

// noteBase tells the budget of evictable entries in a base that was loaded or installed.
func (e *Engine) noteBase() {
	if e.Usage().Evictable > 0 {
		e.budget.SawEvictable()
	}
}

// noteStaged tells the budget of evictable entries among verified records.
func (e *Engine) noteStaged(data []byte) {
	for ; e.o.MaxBytes > 0 && len(data) > 0; data = data[record.SizeOf(data):] {
		if record.HeadOf(data).Evictable() {
			e.budget.SawEvictable()
			return
		}
	}
}

// Sweep implements storage.Evicter. Dead data does not count against the limit here.
func (e *Engine) Sweep() error { return nil }

// Compact implements storage.Evicter. Like Sweep, it has nothing to do.
func (e *Engine) Compact(_, _ int64) error { return nil }

// candidate is an entry that may become a victim.
type candidate struct {
	storage.Victim
	size int
}

// Victims implements storage.Evicter. It chooses what expires first, as far as the indexes know it.
// After that it chooses old entries. Reads make no difference.
func (e *Engine) Victims(slots *storage.SlotMask, want int64) (out []storage.Victim, err error) {
	c, err := e.useStored()
	if err != nil {
		return nil, err
	}
	defer c.release()
	defer c.pins.End(c.pins.Begin())
	u, count := c.usage()
	if count == 0 {
		return nil, nil
	}
	n := int(min(maxVictims, max(0, want)/(u.Evictable/count)+1))
	list, err := c.candidates(c.expiringFirst(slots, n))
	if err == nil && len(list) < n {
		list, err = e.addOld(c, slots, list, n)
	}
	if err != nil {
		return nil, fmt.Errorf("choose entries to evict: %w", err)
	}
	for _, v := range list {
		out = append(out, v.Victim)
		if want -= int64(v.size); want <= 0 {
			break
		}
	}
	slices.SortFunc(out, func(a, b storage.Victim) int { return cmp.Compare(a.Slot, b.Slot) })
	return out, nil
}

// expiringFirst returns the keys of up to n evictable entries of the slots, by their expiry.
func (c *content) expiringFirst(slots *storage.SlotMask, n int) (keys [][]byte) {
	var best []stats.Item
	bound := ^uint64(0)
	trim := func() {
		slices.SortFunc(best, func(a, b stats.Item) int { return cmp.Compare(a.Order, b.Order) })
		if len(best) >= n {
			best, bound = best[:n], best[n-1].Order
		}
	}
	for i := range cluster.NumShards {
		c.mu.RLock()
		if sh := &c.stats.Shards[i]; sh.Evictable.Expiring > 0 && slots[i] != 0 {
			sh.DueIndex.Each(func(it stats.Item) bool {
				if it.Order < bound && it.Evictable() && slots.Has(it.Slot()) {
					if best = append(best, it); len(best) == 2*n {
						trim()
					}
				}
				return it.Order < bound
			})
		}
		c.mu.RUnlock()
	}
	trim()
	for _, it := range best {
		keys = append(keys, layout.Key(nil, it.Slot(), []byte(it.Key[layout.SlotSize:])))
	}
	return keys
}

// candidates looks keys up, and returns those that still hold an evictable entry.
func (c *content) candidates(keys [][]byte) (list []candidate, err error) {
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	for _, key := range keys {
		st, err := c.look(txn, key, true)
		if err != nil {
			return nil, err
		}
		if st.Evictable {
			list = append(list, newCandidate(key, st))
		}
	}
	return list, nil
}

func newCandidate(key []byte, st layout.State) candidate {
	return candidate{
		storage.Victim{Slot: layout.SlotOf(key), Key: key[layout.SlotSize:], LSN: st.LSN}, st.Size,
	}
}

// addOld fills a list up to n candidates, with the oldest of a sample.
func (e *Engine) addOld(
	c *content, slots *storage.SlotMask, list []candidate, n int,
) ([]candidate, error) {
	s := sample{want: max(minSample, sampleRatio*(n-len(list))), seen: map[string]bool{}}
	for _, v := range list {
		s.seen[string(v.Key)] = true
	}
	if err := s.take(c, slots, &e.hand); err != nil {
		return nil, err
	}
	old, err := c.candidates(s.long)
	if err != nil {
		return nil, err
	}
	old = append(old, s.found...)
	slices.SortFunc(old, func(a, b candidate) int { return cmp.Compare(a.LSN, b.LSN) })
	return append(list, old[:min(len(old), n-len(list))]...), nil
}

// hand is where the next sample begins.
type hand struct {
	slot cluster.Slot
	key  []byte
}

// sample collects evictable entries.
type sample struct {
	want  int // how many more
	seen  map[string]bool
	found []candidate
	long  [][]byte // keys of entries whose LSN is in the value log
}

// take moves the hand on until the sample is complete, or has all evictable entries of the slots.
func (s *sample) take(c *content, slots *storage.SlotMask, h *hand) error {
	for left := cluster.NumSlots + 1; left > 0; { // the first slot may have been entered halfway
		skip, run := c.nextCached(slots, h.slot)
		if skip > 0 {
			*h = hand{slot: h.slot + skip}
		}
		end := h.slot + run
		if run > 0 {
			from := layout.Key(nil, h.slot, h.key)
			err := c.eachUntil(h.slot.Shard(), from, c.readSeq.Load(),
				func(key []byte, st layout.State) bool {
					if s.want == 0 {
						*h = hand{layout.SlotOf(key), bytes.Clone(key[layout.SlotSize:])}
						left = 0
						return false
					}
					if layout.SlotOf(key) < end {
						s.add(key, st)
					}
					return layout.SlotOf(key) < end
				})
			if err != nil || left == 0 {
				return err
			}
		}
		*h = hand{slot: end % cluster.NumSlots}
		left -= int(skip + run)
	}
	return nil
}

func (s *sample) add(key []byte, st layout.State) {
	if !st.Evictable || s.seen[string(key[layout.SlotSize:])] {
		return
	}
	s.seen[string(key[layout.SlotSize:])] = true
	s.want--
	if st.LSN == 0 {
		s.long = append(s.long, bytes.Clone(key))
	} else {
		s.found = append(s.found, newCandidate(bytes.Clone(key), st))
	}
}

// nextCached finds the next slots in which a sample should look, up to the end of the shard. They
// begin skip slots after from, and there are run of them. Slots with few entries do not end a run,
// because a new iterator costs more than these.
func (c *content) nextCached(slots *storage.SlotMask, from cluster.Slot) (skip, run cluster.Slot) {
	const few = 16
	c.mu.RLock()
	defer c.mu.RUnlock()
	sizes := c.stats.Shards[from.Shard()].Evictable.Slots
	for i := range cluster.SlotsPerShard - from%cluster.SlotsPerShard {
		slot := from + i
		switch {
		case slots.Has(slot) && sizes != nil && sizes[slot%cluster.SlotsPerShard] > 0:
			run = i + 1 - skip
		case run == 0:
			skip++
		case !slots.Has(slot) || c.stats.Counts[slot] > few:
			return skip, run
		}
	}
	return skip, run
}
