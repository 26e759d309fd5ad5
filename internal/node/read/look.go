package read

import (
	"bytes"
	"errors"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// ErrLookLost ends the reads of a Look that can no longer be of one moment.
var ErrLookLost = errors.New("the reads would not be of one moment")

// Look is a series of ordinary reads of one prefix on its primary. They are of one moment if the
// log shows no change to the prefix in the shards that they have touched. No writer notices a Look,
// and it waits for none. A single read of keys with one {tag} is of one moment by itself.
//
// Call Keys or Prefix before each read, and Unchanged after the last. A Look is safe for concurrent
// use. A nil pointer notes nothing, and is never lost.
type Look struct {
	srv    *Server
	owner  *state.Ownership
	prefix string

	mu      sync.Mutex
	checked cluster.LSN       // up to which changed covers the log
	changed routing.ShardMask // in which the prefix was written since the Look began
	touched routing.ShardMask
	hasAll  bool   // touched has every shard
	tag     []byte // the last key up to the end of its {tag}, or empty
	lost    bool
	hasRead bool // Keys or Prefix was called
	isOne   bool // the only read is of keys with one {tag}
}

// BeginLook returns nil unless this node serves the partition of home. If home has no {tag}, the
// node must serve all slots.
func (srv *Server) BeginLook(prefix string, home []byte) *Look {
	s := srv.state.Serving.Load()
	if s == nil {
		return nil
	}
	serves := s.Set.Len() == cluster.NumSlots
	if slot, tagged := cluster.PrefixSlot(home); tagged {
		serves = s.Slots.Has(slot)
	}
	if !serves {
		return nil
	}
	_, shown := srv.ring.Bounds()
	return &Look{srv: srv, owner: s, prefix: prefix, checked: shown}
}

// Keys notes keys that are about to be read. It returns ErrLookLost if the read would be in vain.
func (l *Look) Keys(keys ...[]byte) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	tags := l.touchKeys(keys...)
	l.isOne = !l.hasRead && tags == 1
	l.hasRead = true
	return l.check()
}

// touchKeys notes the shards of some keys. It returns how often their {tag} differs from the last.
func (l *Look) touchKeys(keys ...[]byte) (tags int) {
	for i := 0; i < len(keys) && !l.hasAll; i++ {
		if len(l.tag) > 0 && bytes.HasPrefix(keys[i], l.tag) {
			continue
		}
		l.tag = append(l.tag[:0], storage.ThroughTag(keys[i])...)
		slot := cluster.KeySlot(keys[i])
		l.lost = l.lost || !l.owner.Slots.Has(slot)
		l.touch(slot.Shard())
		tags++
	}
	return tags
}

// Prefix is Keys for a scan.
func (l *Look) Prefix(prefix []byte) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isOne = false
	l.hasRead = true
	if _, tagged := cluster.PrefixSlot(prefix); tagged {
		l.touchKeys(prefix)
	} else if !l.hasAll {
		l.lost = l.lost || l.owner.Set.Len() < cluster.NumSlots
		for shard := range cluster.NumShards {
			l.touch(cluster.Shard(shard))
		}
		l.hasAll = true
	}
	return l.check()
}

// Abandon is for a read that the Look cannot follow. It returns ErrLookLost.
func (l *Look) Abandon() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost = true
	return ErrLookLost
}

// Unchanged reports whether all reads so far were of one moment.
func (l *Look) Unchanged() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isOne {
		return !l.lost && l.srv.state.Serving.Load() == l.owner
	}
	return l.check() == nil
}

// touch notes a shard. A store in memory applies a write after the log shows it, under the shard's
// lock. So a write from before the Look may still be under way, and touch waits for that.
func (l *Look) touch(shard cluster.Shard) {
	before := l.touched
	l.touched.Add(shard)
	if l.touched != before && l.srv.disk == nil {
		l.srv.engine.Lock(shard)
		l.srv.engine.Unlock(shard)
	}
}

// check reads what is new in the log, and returns ErrLookLost if the Look is lost.
func (l *Look) check() error {
	if end := l.srv.shownEnd(); end > l.checked && !l.lost {
		// No entry counts as a match, so a result means that the log has dropped some.
		dropped := l.srv.ring.LastChange(l.checked, end, func(slot cluster.Slot, key []byte) bool {
			if len(key) >= len(l.prefix) && string(key[:len(l.prefix)]) == l.prefix {
				l.changed.Add(slot.Shard())
			}
			return false
		})
		l.checked, l.lost = end, dropped > 0
	}
	for i := range l.touched {
		l.lost = l.lost || l.touched[i]&l.changed[i] != 0
	}
	if l.lost || l.srv.state.Serving.Load() != l.owner {
		return ErrLookLost
	}
	return nil
}
