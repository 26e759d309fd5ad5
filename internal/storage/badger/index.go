package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/partitions"
)

// keyIndex is the state of a content's key index.
type keyIndex struct {
	built       chan struct{} // closed when it has all keys
	done, total atomic.Int64  // of the build
	parts       *partitions.Set

	// Only the writer uses the following fields.

	flag byte // for the next run
	// off is set in a staging store. It has no index, so that a full sync takes no longer.
	off    bool
	cursor []byte // where Open has found the build; nil: it begins anew
	// touched notes the keys of the index that have changed since the build's merge began.
	touched *touched
}

// complete notes that the index has all keys.
func (x *keyIndex) complete() {
	x.flag, x.touched = layout.RunIndexed, nil
	close(x.built)
	x.parts.Wake()
}

func (x *keyIndex) ready() bool {
	select {
	case <-x.built:
		return true
	default:
		return false
	}
}

// Index implements storage.KeyIndex.
func (e *Engine) Index() storage.IndexStatus {
	x := &e.cur.Load().index
	if x.ready() {
		return storage.IndexStatus{State: storage.IndexReady}
	}
	done := x.done.Load()
	return storage.IndexStatus{
		State: storage.IndexBuilding, Done: done, Total: max(done, x.total.Load()),
	}
}

// KeepIndex implements storage.KeyIndex. This engine always keeps its index.
func (e *Engine) KeepIndex() {}

// reindex adds what the change of a key of data does to the index.
func (b *batch) reindex(key []byte, prev, now layout.Kind) error {
	lived, lives := prev == layout.KindEntry, now == layout.KindEntry
	if prev == layout.KindNone && now == layout.KindTombstone &&
		b.c.leftovers[layout.SlotOf(key).Shard()] != 0 {
		lived = true // the tombstone may hide a leftover from the remover
	}
	x := &b.c.index
	if lived == lives || x.off || layout.IsHidden(key) {
		return nil
	}
	key = key[layout.SlotSize:]
	switch part := layout.PartitionOf(key); {
	case part == nil:
	case layout.IsCover(key) && !lives: // its entry may stand for other keys, too
		x.parts.Suspect(part)
		return nil
	case layout.IsCover(key):
		x.parts.Unsure(b.c.seq + 1)
	case !x.parts.Changes(part, lives, b.c.seq+1):
		return nil
	}
	key = layout.IndexKey(key)
	if x.touched != nil {
		x.touched.add(key)
	}
	return b.setIndexed(key, lives)
}

// setIndexed adds a key to the index, or removes it.
func (b *batch) setIndexed(key []byte, lives bool) error {
	if lives {
		return b.enter(&badger.Entry{Key: key})
	}
	return b.erase(key)
}

// fitsKey reports whether the transaction has space for a change of a key, and of the index.
func (b *batch) fitsKey(key, value []byte) bool {
	return b.fits(2, b.c.cost(key, value)+b.c.cost(key, nil), int64(len(value)))
}

// loadIndex finds out how far the index can be trusted.
func (e *Engine) loadIndex(c *content) (err error) {
	if len(c.recounted) > 0 { // keys are lost, and the count of the index could still be right
		return nil
	}
	defer c.guard(faults(), &err)
	txn := c.read(c.seq)
	defer txn.Discard()
	run, err := c.lookup(txn, layout.RingKey(c.run))
	if err != nil {
		return fmt.Errorf("read the last run: %w", err)
	}
	switch run.UserMeta() {
	case layout.RunIndexing, layout.RunIndexingKeys:
		return c.loadIndexCursor(txn)
	case layout.RunIndexed, layout.RunIndexedKeys:
		if !c.uncounted {
			if sound, err := e.checkIndex(c); !sound {
				return err
			}
		}
		c.index.complete()
	}
	return nil
}

// loadIndexCursor lets the build go on where it was. Without a cursor it begins anew.
func (c *content) loadIndexCursor(txn *badger.Txn) error {
	x := &c.index
	it, err := c.lookup(txn, layout.CursorKey)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil
	}
	var v []byte
	if err == nil {
		v, err = c.ownValue(txn, it)
	}
	if len(v) > 8 && (v[8] == layout.IndexPrefix || bytes.Equal(v[8:], layout.IndexEnd)) {
		x.flag, x.cursor = layout.RunIndexing, v[8:]
		x.done.Store(int64(binary.LittleEndian.Uint64(v) &^ (1 << 63)))
	}
	return err
}

// visible returns how many entries users see.
func (c *content) visible() (n int64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for s := range c.stats.Shards {
		n += c.stats.Shards[s].Visible()
	}
	return n
}
