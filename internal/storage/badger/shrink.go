package badger

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// A short value lies in a table, and keeps its space until a compaction merges it with its
// deletion. Only further writes cause compactions, and on a full disk those are refused. So after
// many deletions the engine shrinks the tables itself. It lets Badger discard the old versions,
// makes it turn the memtable into a table, and has all levels merged.

const (
	// A shrink writes all tables again. So it must free shrinkLeast bytes, and one part in
	// shrinkShare of the tables; on a full disk one part in shrinkShareFull.
	shrinkLeast                  = 4 << 20
	shrinkShare, shrinkShareFull = 5, 100
	// maxShrinkStep bounds one compaction. Close waits for it, and so do writers if they fill level
	// 0 meanwhile.
	maxShrinkStep = 1 << 30
	// shrinkRetry is the least pause after a shrink that has ended early.
	shrinkRetry = 10 * time.Second
)

// shrinking is how far this work has come. Only the sweeper uses it.
type shrinking struct {
	of      *content
	first   uint64       // its sequence number at the first turn
	seen    int64        // content.freed at the last turn
	done    bool         // one has succeeded. Nobody knows what was deleted before Open.
	again   time.Time    // when there may be another try
	rested  time.Time    // likewise, unless the disk is full
	past    uint64       // the deletions have sequence numbers up to this one; 0: none is under way
	takes   int64        // the part of content.freed that it is about
	padded  bool         // the memtable was filled
	began   time.Time    // of the merging
	outcome <-chan error // likewise
}

// shrink does the next part of the work, if any is due.
func (e *Engine) shrink(s *shrinking, c *content) error {
	if s.of != c {
		*s = shrinking{of: c, first: c.readSeq.Load()}
	}
	if s.outcome != nil {
		return e.endShrink(s, c)
	}
	if s.past == 0 && !e.beginShrink(s, c) || c.monitor.DiscardLimit() < s.past {
		return nil
	}
	if ok, err := e.letGoUpTo(c, s.past); !ok {
		return err
	}
	if tabled, _, _ := c.tables(); tabled < s.past {
		if s.padded {
			return nil // Badger is writing the table
		}
		s.padded = true
		return e.padMemtable(c)
	}
	s.began = time.Now()
	s.outcome = c.monitor.Flatten(func() int64 { return min(e.spaceToRenew(c), maxShrinkStep) })
	return nil
}

// beginShrink notes what a shrink has to free, and reports whether one is due. It waits for a pause
// in the deletions.
func (e *Engine) beginShrink(s *shrinking, c *content) bool {
	c.mu.RLock()
	freed, at := c.freed, c.freedAt
	c.mu.RUnlock()
	grown, full := freed-s.seen, e.space.Full.Load()
	s.seen = freed
	blind := full && !s.done
	if freed < shrinkLeast && !blind || grown >= busyBytes || time.Now().Before(s.again) ||
		!full && time.Now().Before(s.rested) {
		return false
	}
	_, size, merged := c.tables()
	least := size / shrinkShare
	if full {
		least = size / shrinkShareFull
	}
	if !merged || freed < least && !blind {
		return false
	}
	s.past = max(at, s.first)
	s.takes = freed
	s.padded = false
	return true
}

// endShrink takes the outcome of the merging, once that is there.
func (e *Engine) endShrink(s *shrinking, c *content) (err error) {
	select {
	case err = <-s.outcome:
	default:
		return nil
	}
	s.outcome, s.past = nil, 0
	if err == nil {
		c.mu.Lock()
		c.freed = max(0, c.freed-s.takes)
		c.mu.Unlock()
		s.done = true
		return nil
	}
	s.again, s.rested = time.Now().Add(shrinkRetry), time.Now().Add(lookShare*time.Since(s.began))
	if errors.Is(err, guard.ErrNoSpace) || errors.Is(err, guard.ErrOutpaced) {
		e.log.Debug("the space of deleted keys is freed later", "dir", e.o.Dir, "cause", err)
		return nil
	}
	return err
}

// tables returns the highest sequence number in the tables, their size, and whether any lies below
// level 0. Until then Badger discards nothing (ground), and they are small. A table that cannot be
// read fails the store.
func (c *content) tables() (seq uint64, size int64, merged bool) {
	defer c.guard(faults(), new(error))
	for _, t := range c.db.Tables() {
		seq, size = max(seq, t.MaxVersion), size+guard.TableSize(t)
		merged = merged || t.Level > 0
	}
	return seq, size, merged
}

// padKeySize is long, so that few keys fill a memtable. They differ only at their ends, so they
// take little space in a table.
const padKeySize = 1000

// padMemtable makes Badger begin another memtable, for which it has no call. It deletes keys that
// never exist.
func (e *Engine) padMemtable(c *content) error {
	const perRun = 256
	// Badger begins the next memtable with the transaction after the one that has filled it.
	for i := range c.db.Opts().MemTableSize/(perRun*padKeySize) + 2 {
		err := e.doOn(c, func() error {
			if err := e.space.Need(e.o.MinFree * 3 / 4); err != nil {
				return err
			}
			b := c.begin()
			defer b.discard()
			for j := range uint32(perRun) {
				key := make([]byte, padKeySize)
				copy(key, layout.PadPrefix)
				binary.BigEndian.PutUint32(key[padKeySize-4:], uint32(i)*perRun+j)
				if err := b.erase(key); err != nil {
					return err
				}
			}
			return b.commitBase(c.base.LSN)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// shortSize returns how many bytes of the tables a state takes for its key and a short value.
func shortSize(s layout.State) int64 {
	if s.Kind == layout.KindNone || s.Size >= layout.ValueThreshold {
		return 0
	}
	return int64(s.Size)
}
