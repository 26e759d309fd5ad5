package badger

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Get implements storage.Engine. It reads the state after the last committed run.
func (e *Engine) Get(slot cluster.Slot, key []byte, dst []byte) (storage.Entry, bool, error) {
	c, err := e.use()
	if err != nil {
		return storage.Entry{}, false, err
	}
	defer c.release()
	var buf [128]byte
	out, state, err := c.get(dataKey(buf[:0], slot, key), dst)
	if err != nil {
		return storage.Entry{}, false, err
	}
	return out, state.kind != kindNone, nil
}

// get reads a key of data. It copies the value into dst, if that is large enough.
func (c *content) get(key, dst []byte) (storage.Entry, entryState, error) {
	p := c.pins.begin()
	defer c.pins.end(p)
	// If Badger moves a value after its place was looked up, the read fails, and the next try finds
	// it. This is a precaution: dropLog keeps Badger from moving values.
	var err error
	for range 3 {
		var out storage.Entry
		var state entryState
		if out, state, err = c.getOnce(key, dst); err == nil {
			return out, state, nil
		}
	}
	return storage.Entry{}, entryState{}, fmt.Errorf("read a key of slot %d: %w", slotOf(key), err)
}

func (c *content) getOnce(key, dst []byte) (out storage.Entry, state entryState, err error) {
	defer c.guard(faults(), &err)
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	it, err := txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return out, entryState{kind: kindNone}, nil
	}
	if err != nil {
		return out, state, err
	}
	return c.entryOf(it, dst)
}

// entryOf returns the entry that an item holds, and its state. It copies the value, into dst if
// that is large enough.
func (c *content) entryOf(it *badger.Item, dst []byte) (out storage.Entry, state entryState, err error) {
	meta := it.UserMeta()
	out.Evictable = meta&flagEvictable != 0
	verr := it.Value(func(v []byte) error {
		var body []byte
		if out.LSN, out.ExpiresAt, body, err = decodeHeader(meta, v); err != nil {
			return nil
		}
		state = entryState{
			kind: kindEntry, lsn: out.LSN, expiresAt: out.ExpiresAt,
			size: recordSize(meta, len(it.Key()), len(body)),
		}
		if meta&flagTombstone != 0 {
			out.Tombstone, state.kind = true, kindTombstone
			return nil
		}
		if dst == nil || cap(dst) < len(body) {
			dst = make([]byte, len(body))
		}
		out.Value = dst[:len(body)]
		copy(out.Value, body)
		return nil
	})
	return out, state, errors.Join(verr, err)
}

// Scan implements storage.Engine.
func (e *Engine) Scan(slot cluster.Slot, prefix, after []byte, limit, size int) (out []storage.Entry, more bool, err error) {
	c, err := e.use()
	if err != nil {
		return nil, false, err
	}
	defer c.release()
	return c.scan(slot, prefix, after, limit, size)
}

func (c *content) scan(slot cluster.Slot, prefix, after []byte, limit, size int) (out []storage.Entry, more bool, err error) {
	defer c.guard(faults(), &err)
	pin := c.pins.begin()
	defer c.pins.end(pin)
	full := dataKey(nil, slot, prefix)
	start := full
	if after != nil && bytes.Compare(after, prefix) > 0 {
		start = append(dataKey(nil, slot, after), 0) // the first key that can come after it
	}
	p := c.pass(slot, start)
	defer p.end()
	txn := c.read(p.seq)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: full})
	defer it.Close()
	for it.Seek(p.next(start)); it.Valid(); {
		x := it.Item()
		if isHidden(x.Key()) {
			it.Seek(behind(hiddenRange(slot)))
			continue
		}
		if x.UserMeta()&flagTombstone != 0 {
			p.skip()
			it.Next()
			continue
		}
		p.alive(x.Key())
		en, _, err := c.entryOf(x, nil)
		if err != nil {
			return nil, false, fmt.Errorf("scan slot %d: %w", slot, err)
		}
		en.Key = bytes.Clone(x.Key()[slotSize:])
		out = append(out, en)
		if size -= len(en.Key) + len(en.Value); size <= 0 || len(out) >= limit {
			return out, true, nil
		}
		p.begin(x.Key())
		if to := p.jump(); to != nil {
			it.Seek(to)
		} else {
			it.Next()
		}
	}
	p.alive(behind(full))
	return out, false, nil
}

// Count implements storage.Engine.
func (e *Engine) Count(slot cluster.Slot) int {
	c := e.cur.Load()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return int(c.fig.counts[slot])
}
