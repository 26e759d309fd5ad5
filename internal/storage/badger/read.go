package badger

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Get implements storage.Engine. It reads the state after the last committed run.
func (e *Engine) Get(slot cluster.Slot, key []byte, dst []byte) (storage.Entry, bool, error) {
	c, err := e.use()
	if err != nil {
		return storage.Entry{}, false, err
	}
	defer c.release()
	out, known, stamp := e.getCached(c, slot, key, dst)
	if known != cache.Nothing {
		return out, known != cache.Absent, nil
	}
	var buf [128]byte
	full, head := layout.Key(buf[:0], slot, key), c.head.Load()
	if e.backlog.Lags() {
		ch, known := e.shards[slot.Shard()].pends.committed(full, cluster.LSN(head))
		if ch != nil {
			return copyOfEntry(ch.Entry(), cache.Value, dst), true, nil
		}
		if !known || e.backlog.Err() != nil {
			if err := e.catchUp(); err != nil {
				return storage.Entry{}, false, err
			}
		}
	}
	// While the writer reports changes above head, the state cache may lack earlier ones.
	if e.isAbsent(full) && c.storedLSN.Load() <= head && stamp.Valid() {
		return storage.Entry{}, false, nil
	}
	out, state, err := c.getStored(stamp, full, key, dst)
	if err != nil {
		return storage.Entry{}, false, err
	}
	return out, state.Kind != layout.KindNone, nil
}

// copyOfEntry returns the entry of a change as entryOf does, or without its value.
func copyOfEntry(out storage.Entry, want cache.Detail, dst []byte) storage.Entry {
	out.Key = nil
	if want < cache.Value {
		out.Value = nil
	} else if !out.Tombstone {
		out.Value = copyInto(dst, out.Value)
	}
	return out
}

// get reads a key of data. It copies the value into dst, if that is large enough.
func (c *content) get(key, dst []byte) (storage.Entry, layout.State, error) {
	p := c.pins.Begin()
	defer c.pins.End(p)
	// If Badger moves a value after its place was looked up, the read fails, and the next try finds
	// it. This is a precaution: dropLog keeps Badger from moving values.
	var err error
	for try := range 3 {
		var out storage.Entry
		var state layout.State
		if out, state, err = c.getOnce(key, dst); err == nil {
			return out, state, nil
		}
		if try == 0 && c.tolerates(err) { // this mends a flipped bit, or else reports the fault
			from := bytes.Clone(key)
			_ = c.verifyTables(guard.Keys{From: from, To: append(from, 0)}, nil)
		}
	}
	return storage.Entry{}, layout.State{}, fmt.Errorf("read a key of slot %d: %w",
		layout.SlotOf(key), err)
}

func (c *content) getOnce(key, dst []byte) (out storage.Entry, state layout.State, err error) {
	defer c.guard(faults(), &err)
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	it, err := c.find(txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return out, layout.State{Kind: layout.KindNone}, nil
	}
	if err != nil {
		return out, state, err
	}
	return c.entryOf(it, dst)
}

// readIn reads a key of data in the detail that is wanted. An absent key gets a tombstone.
func (c *content) readIn(
	txn *badger.Txn, key []byte, want cache.Detail,
) (storage.Entry, layout.Kind, error) {
	it, err := c.find(txn, key)
	switch {
	case errors.Is(err, badger.ErrKeyNotFound):
		return storage.Entry{Tombstone: true}, layout.KindNone, nil
	case err != nil:
		return storage.Entry{}, layout.KindUnknown, err
	case want < cache.Value && !isTombstone(it):
		out, err := c.bareEntry(it)
		return out, layout.KindEntry, err
	}
	out, state, err := c.entryOf(it, nil)
	return out, state.Kind, err
}

// entryOf returns the entry that an item holds, and its state. It copies the value, into dst if
// that is large enough.
func (c *content) entryOf(
	it *badger.Item, dst []byte,
) (out storage.Entry, state layout.State, err error) {
	meta := it.UserMeta()
	out.Evictable = meta&layout.FlagEvictable != 0
	err = c.decode(it, func(d layout.Decoded, _ []byte) {
		out.LSN, out.ExpiresAt = d.LSN, d.ExpiresAt
		state = layout.State{
			Kind: layout.KindEntry, LSN: d.LSN, ExpiresAt: d.ExpiresAt,
			Size: layout.RecordSize(meta, len(it.Key()), len(d.Body)),
		}
		if meta&layout.FlagTombstone != 0 {
			out.Tombstone, state.Kind = true, layout.KindTombstone
			return
		}
		out.Value = copyInto(dst, d.Body)
	})
	return out, state, err
}

// Count implements storage.Engine.
func (e *Engine) Count(slot cluster.Slot) int {
	if e.lacks(slot.Shard()) {
		_ = e.catchUp() // the node hears of a fault anyway
	}
	c := e.cur.Load()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return int(c.stats.Counts[slot])
}
