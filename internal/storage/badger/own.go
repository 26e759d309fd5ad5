package badger

import (
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// The engine's own keys begin with MetaPrefix, and lie beside the entries. The longest histories,
// and the stats of all shards, are so long that Badger would put them into the value log. A store
// could then not be opened without that log. So they are written in parts, and their own value is
// empty. Earlier releases wrote the whole value, with or without the parts, and read both forms.

// partSize is the length of all parts but the last.
const partSize = 900

func partKey(key []byte, n byte) []byte {
	return append([]byte{layout.MetaPrefix, 'p', 'a', 'r', 't', n}, key[1:]...)
}

// set writes one of the engine's own keys.
func (b *batch) set(key, value []byte) error { return b.setFlagged(key, value, 0) }

// setFlagged is set with a meta byte.
func (b *batch) setFlagged(key, value []byte, meta byte) error {
	// Only the end of a transaction has space for all parts.
	if len(value) >= layout.ValueThreshold && b.ending {
		for n := 0; n*partSize <= len(value); n++ {
			part := value[n*partSize : min(len(value), (n+1)*partSize)]
			if err := b.set(partKey(key, byte(n)), part); err != nil {
				return err
			}
		}
		value = nil
	}
	return b.enter(badger.NewEntry(key, value).WithMeta(meta))
}

// ownValue returns the value of one of the engine's own keys. It is empty if it was lost.
func (s *store) ownValue(txn *badger.Txn, it *badger.Item) ([]byte, error) {
	v, err := it.ValueCopy(nil)
	if err != nil || len(v) > 0 { // Badger returns an empty value if it cannot find the value
		return v, err
	}
	for n := byte(0); ; n++ {
		part, err := s.lookup(txn, partKey(it.Key(), n))
		if errors.Is(err, badger.ErrKeyNotFound) {
			return v, nil // the caller decodes the value, and finds out
		}
		if err != nil {
			return nil, err
		}
		if part.Version() != it.Version() { // it is of an older value
			return v, nil
		}
		b, err := part.ValueCopy(nil)
		if err != nil {
			return nil, err
		}
		v = append(v, b...)
		if len(b) < partSize {
			return v, nil
		}
	}
}
