package badger

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// To count the keys of a large store would be most of Open's time. So each safe position of such a
// store comes with its stats, and the scrub counts later. They only save time: if they are missing
// or do not fit, Open counts.

// quickKeys is up to how many keys Open counts in any case.
const quickKeys = 200_000

// isLargeLocked reports whether the stats are worth saving. The caller holds mu.
func (c *content) isLargeLocked() bool {
	keys := int64(0)
	for i := range c.stats.Shards {
		keys += c.stats.Shards[i].Entries + c.stats.Shards[i].Tombstones
	}
	return keys > cmp.Or(c.hooks.QuickKeys, quickKeys)
}

// countsLocked returns the stats that go with a state, or nil if there are none to save. The caller
// holds mu, and has begun securing.
func (c *content) countsLocked(s progress.Safe) []byte {
	if s == c.counted || s.Seq != c.readSeq.Load() || !c.isLargeLocked() {
		return nil
	}
	return c.stats.AppendCounted(nil)
}

// saveCounts writes what countsLocked has returned, once that state is safe.
func (c *content) saveCounts(s progress.Safe, counts []byte) {
	if counts != nil && c.monitor.Err() == nil &&
		progress.WriteCounts(c.fs, c.dir, s, c.countsKey().Seal(nil, counts, nil)) == nil {
		c.counted = s
	}
}

// countsKey returns the key that seals the counts. They list the keys of open transactions.
func (c *content) countsKey() *crypt.Key { return c.key.For(fmt.Sprintf("counts %016x", c.id)) }

// dropCounts makes the next Open count, because keys may be lost. That needs neither space nor a
// file descriptor. If it fails all the same, the scrub finds the loss.
func (s *store) dropCounts() {
	if !s.inMemory {
		_ = s.fs.Remove(filepath.Join(s.dir, progress.CountsName))
	}
}

// savedCounts returns the stats that were saved for the state that is being loaded, or nil.
func (c *content) savedCounts() *stats.Store {
	if c.inMemory || c.safeFile.Found.Seq != c.readSeq.Load() {
		return nil
	}
	b, err := c.countsKey().Open(progress.ReadCounts(c.dir, c.safeFile.Found), nil)
	if err != nil {
		return nil
	}
	f, err := stats.DecodeCounted(b)
	if err != nil || c.takeStored(f) != nil {
		return nil
	}
	return f
}
