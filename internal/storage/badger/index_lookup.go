package badger

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// maxCachedLookup is the most keys of a Lookup that uses the scan cache. A long scan would only
// displace the entries that short ones read again and again.
const maxCachedLookup = 128

// Lookup implements storage.KeyIndex. It reads all keys in one transaction.
func (e *Engine) Lookup(
	keys []storage.Key, keysOnly bool, size int,
) (out []storage.Entry, read int, err error) {
	c, err := e.useKeys(keys)
	if err != nil {
		return nil, 0, err
	}
	defer c.release()
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	var cache cache.ScanView
	if !keysOnly && len(keys) <= maxCachedLookup {
		cache = c.cache.At(txn.ReadTs())
	}
	out = make([]storage.Entry, 0, min(len(keys), 256))
	full := make([]byte, 0, 64)
	for ; read < len(keys) && size > 0; read++ {
		k := keys[read]
		full = layout.Key(full[:0], k.Slot, k.Key)
		en, ok := cache.Get(full)
		if !ok {
			if en, ok, err = c.liveEntry(txn, full, keysOnly); err != nil {
				return nil, 0, fmt.Errorf("read a key of slot %d: %w", k.Slot, err)
			} else if !ok {
				continue
			}
			cache.Put(full, &en)
		}
		en.Key = k.Key
		out, size = append(out, en), size-len(en.Key)-len(en.Value)
	}
	return out, read, nil
}

// liveEntry reads a key of data. ok is false if the key is missing or has a tombstone.
func (c *content) liveEntry(
	txn *badger.Txn, key []byte, keysOnly bool,
) (en storage.Entry, ok bool, err error) {
	x, err := c.find(txn, key)
	switch {
	case errors.Is(err, badger.ErrKeyNotFound),
		err == nil && isTombstone(x):
		return en, false, nil
	case err == nil && keysOnly:
		en, err = c.bareEntry(x)
	case err == nil:
		en, _, err = c.entryOf(x, nil)
	}
	return en, err == nil, err
}
