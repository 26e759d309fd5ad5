package badger

import (
	"bytes"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// When an index has run empty, a pass over its shard fills it again. That may take as long as a
// second, and the committer does not wait for it. The pass reads at one sequence number. What is
// committed meanwhile is noted, and applied to the indexes at the end.

// indexShare bounds the number of passes. Each pass keeps at least one in indexShare of the shard's
// items. So a shard from which everything is removed takes no more than indexShare passes.
const indexShare = 16

// filling is a pass over a shard that is under way.
type filling struct {
	due, graves []indexOp // committed since the pass began; protected by the content's lock
	void        bool      // there was too much to note
}

// maxNoted is how many changes a pass notes. If there are more, the pass is in vain.
const maxNoted = 1 << 18

// note notes what was committed.
func (f *filling) note(sd *shardDelta) {
	f.void = f.void || sd.lazy || len(f.due)+len(f.graves) > maxNoted
	if f.void {
		f.due, f.graves = nil, nil
		return
	}
	f.due, f.graves = append(f.due, sd.due...), append(f.graves, sd.graves...)
}

// refill makes a pass over a shard and fills its indexes. The pass begins after the key from, or at
// the first key if from is nil.
//
// If each is not nil, refill calls it with every entry that expires. When each returns false, the
// pass ends, and at is the key of that entry. The indexes are filled only by a pass that goes from
// the first key to the last.
func (c *content) refill(s cluster.Shard, from []byte, each func(key []byte, st layout.State) bool) (at []byte, err error) {
	p := c.pins.begin()
	defer c.pins.end(p)
	f := &filling{}
	c.mu.Lock()
	sh := &c.fig.shards[s]
	sh.filling = f
	seq, limit := c.readSeq.Load(), max(indexLimit, int(sh.entries+sh.tombs)/indexShare)
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if sh.filling == f {
			sh.filling = nil
		}
	}()
	due, graves := index{limit: limit}, index{limit: limit}
	err = c.eachUntil(s, from, seq, func(key []byte, st layout.State) bool {
		c.visited.Add(1)
		switch {
		case from != nil && bytes.Equal(key, from):
		case st.Kind == layout.KindTombstone:
			graves.add(item{uint64(st.LSN), string(key)})
		case st.ExpiresAt != 0:
			due.add(dueItem(key, st))
			if each != nil && !each(key, st) {
				at = bytes.Clone(key)
				return false
			}
		}
		return true
	})
	if err != nil || at != nil || from != nil {
		return at, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if sh.filling != f || f.void {
		return nil, errOvertaken
	}
	due.apply(f.due)
	graves.apply(f.graves)
	sh.due, sh.graves = due, graves
	return nil, nil
}

// errOvertaken says that too much was written during a pass. Another pass follows soon.
var errOvertaken = errors.New("too much was written meanwhile")

// fillGraves fills the indexes in which Purge looks for the oldest tombstones.
func (c *content) fillGraves() error {
	for i := range c.fig.shards {
		c.mu.RLock()
		_, _, spent := c.fig.shards[i].graves.first()
		c.mu.RUnlock()
		if !spent {
			continue
		}
		_, err := c.refill(cluster.Shard(i), nil, nil)
		if err != nil && !errors.Is(err, errOvertaken) {
			return err
		}
	}
	return nil
}
