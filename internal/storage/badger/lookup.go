package badger

import "github.com/hessonite/kv/internal/storage"

// Lookup implements storage.KeyIndex.
func (e *Engine) Lookup(
	keys []storage.Key, keysOnly bool, size int,
) (out []storage.Entry, read int, err error) {
	for ; read < len(keys) && size > 0; read++ {
		en, ok, err := e.Get(keys[read].Slot, keys[read].Key, nil)
		if err != nil {
			return nil, 0, err
		}
		if ok && !en.Tombstone {
			if en.Key = keys[read].Key; keysOnly {
				en.Value = nil
			}
			out, size = append(out, en), size-len(en.Key)-len(en.Value)
		}
	}
	return out, read, nil
}
