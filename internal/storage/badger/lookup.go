package badger

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
)

// Lookup implements storage.KeyIndex. It reads all keys in one transaction.
func (e *Engine) Lookup(
	keys []storage.Key, keysOnly bool, size int,
) (out []storage.Entry, read int, err error) {
	c, err := e.use()
	if err != nil {
		return nil, 0, err
	}
	defer c.release()
	defer c.guard(faults(), &err)
	defer c.pins.end(c.pins.begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	out = make([]storage.Entry, 0, min(len(keys), 256))
	full := make([]byte, 0, 64)
	for ; read < len(keys) && size > 0; read++ {
		k := keys[read]
		full = dataKey(full[:0], k.Slot, k.Key)
		x, err := c.find(txn, full)
		var en storage.Entry
		switch {
		case errors.Is(err, badger.ErrKeyNotFound), err == nil && x.UserMeta()&flagTombstone != 0:
			continue
		case err == nil && keysOnly:
			en, err = bareEntry(x)
		case err == nil:
			en, _, err = c.entryOf(x, nil)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("read a key of slot %d: %w", k.Slot, err)
		}
		en.Key = k.Key
		out, size = append(out, en), size-len(en.Key)-len(en.Value)
	}
	return out, read, nil
}
