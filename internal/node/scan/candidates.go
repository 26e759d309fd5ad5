package scan

import (
	"bytes"
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

const (
	// After tagKeys keys in a row with one {tag}, it is cheaper to read their slot.
	tagKeys = 32
	// maxCandidateBytes bounds the keys that one page keeps. Beyond it the page walks the slots.
	maxCandidateBytes = 4 << 20
)

// candidates are the keys of the index that a page in the default order may have to show.
type candidates struct {
	keyList
	rest     storage.Range // of the index, not read yet
	passed   int           // keys read
	complete bool
	failed   bool // the index is of no use for this page
}

// read reads up to n more keys, and keeps those that are ahead of the walk.
func (c *candidates) read(ctx context.Context, w *walk, n int) error {
	for end := c.passed + n; c.passed < end && !c.complete && !c.failed; {
		var next []byte // where to go on
		last, same := cluster.Slot(0), 0
		c.complete = true
		err := w.store.Keys(ctx, c.rest, false, func(key []byte) bool {
			if c.passed == end || c.bytes > maxCandidateBytes {
				next = bytes.Clone(key)
				c.complete = false
				c.failed = c.passed < end
				return false
			}
			slot := cluster.KeySlot(key)
			c.passed++
			if slot != last {
				last, same = slot, 0
			}
			same++
			if same >= tagKeys {
				if tagged := storage.ThroughTag(key); tagged != nil {
					c.keys = append(c.keys, storage.Key{Slot: slot})
					next, c.complete = storage.PrefixRange(tagged).To, false
					return false
				}
			}
			if w.isAhead(slot, key) {
				c.add(slot, key)
			}
			return true
		})
		if err != nil {
			c.complete, c.failed = false, true
			if !errors.Is(err, storage.ErrNoIndex) {
				return err
			}
		}
		if c.rest = c.rest.Between(next, nil); !c.failed && c.rest.IsEmpty() {
			c.complete = true
		}
	}
	return nil
}
