package badger

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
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
	var buf [128]byte
	full := layout.Key(buf[:0], slot, key)
	if e.backlog.Lags() {
		ch, known := e.shards[slot.Shard()].pends.committed(full, cluster.LSN(c.head.Load()))
		if ch != nil {
			return copyOfEntry(ch, dst), true, nil
		}
		if !known || e.backlog.Err() != nil {
			if err := e.catchUp(); err != nil {
				return storage.Entry{}, false, err
			}
		}
	}
	out, state, err := c.get(full, dst)
	if err != nil {
		return storage.Entry{}, false, err
	}
	return out, state.Kind != layout.KindNone, nil
}

// copyOfEntry returns the entry of a change as entryOf does.
func copyOfEntry(ch *layout.Change, dst []byte) storage.Entry {
	out := ch.Entry()
	if out.Key = nil; !out.Tombstone {
		if dst == nil {
			dst = []byte{}
		}
		out.Value = append(dst[:0], out.Value...)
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
	return c.getIn(txn, key, dst)
}

func (c *content) getIn(
	txn *badger.Txn, key, dst []byte,
) (out storage.Entry, state layout.State, err error) {
	it, err := c.find(txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return out, layout.State{Kind: layout.KindNone}, nil
	}
	if err != nil {
		return out, state, err
	}
	return c.entryOf(it, dst)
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
		if dst == nil || cap(dst) < len(d.Body) {
			dst = make([]byte, len(d.Body))
		}
		out.Value = dst[:len(d.Body)]
		copy(out.Value, d.Body)
	})
	return out, state, err
}

// GetMany implements storage.Queries. It reads all keys at one moment.
func (e *Engine) GetMany(keys []storage.Key, bytes int) (_ []storage.Entry, err error) {
	c, err := e.use()
	if err != nil {
		return nil, err
	}
	defer c.release()
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	seq, changes, ok := e.moment(c, keys)
	if !ok || e.backlog.Err() != nil {
		if err := e.catchUp(); err != nil {
			return nil, err
		}
		seq, changes = c.readSeq.Load(), nil
	}
	txn := c.read(seq)
	defer txn.Discard()
	out := make([]storage.Entry, len(keys))
	var full []byte
	for i, k := range keys {
		if changes != nil && changes[i] != nil {
			out[i] = copyOfEntry(changes[i], nil)
		} else {
			full = layout.Key(full[:0], k.Slot, k.Key)
			var state layout.State
			if out[i], state, err = c.getIn(txn, full, nil); err != nil {
				return nil, fmt.Errorf("read a key of slot %d: %w", k.Slot, err)
			}
			out[i].Tombstone = state.Kind != layout.KindEntry
		}
		if bytes -= len(out[i].Value); bytes < 0 {
			return nil, storage.ErrTooMuch
		}
	}
	return out, nil
}

// moment returns a sequence number, and for each key the committed change that the database lacks
// there, or nil. Together they show one moment. It returns false if it has found none.
func (e *Engine) moment(c *content, keys []storage.Key) (uint64, []*layout.Change, bool) {
	if !e.backlog.Lags() {
		return c.readSeq.Load(), nil, true
	}
	var buf [128]byte
	head, changes := c.head.Load(), make([]*layout.Change, len(keys))
	for i, k := range keys {
		pends, known := &e.shards[k.Slot.Shard()].pends, false
		changes[i], known = pends.committed(layout.Key(buf[:0], k.Slot, k.Key), cluster.LSN(head))
		if !known {
			return 0, nil, false
		}
	}
	// What has left the pending changes meanwhile is in the database at this number. But that must
	// not be ahead of the changes that were found.
	seq := c.readSeq.Load()
	return seq, changes, c.storedLSN.Load() <= head
}

// Count implements storage.Engine.
func (e *Engine) Count(slot cluster.Slot) int {
	c := e.stored()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return int(c.stats.Counts[slot])
}
