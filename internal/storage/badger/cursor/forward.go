package cursor

import (
	"bytes"

	"github.com/dgraph-io/badger/v4"
)

// stepsOfSeek is about how many steps of an iterator cost as much as one seek.
const stepsOfSeek = 16

// Forward goes through keys in ascending order. It stands at no key until Seek is called.
type Forward struct {
	it  *badger.Iterator
	key []byte // the last one that it has left
	// far is the greatest key after which it has come to a lesser one, which only damage explains.
	far []byte
}

// NewForward returns a cursor for the keys that the options select. The caller closes it.
func NewForward(txn *badger.Txn, o badger.IteratorOptions) *Forward {
	o.AllVersions = true
	return &Forward{it: txn.NewIterator(o)}
}

// Seek goes to the first key that is not less than key.
func (f *Forward) Seek(key []byte) {
	f.it.Seek(key)
	f.passDeleted()
}

// Next goes to the next key.
func (f *Forward) Next() {
	f.leave()
	f.passDeleted()
}

// Before reports whether the cursor stands at a key that is less than end.
func (f *Forward) Before(end []byte) bool {
	return f.it.Valid() && bytes.Compare(f.it.Item().Key(), end) < 0
}

// Item returns the newest version of the present key. It is valid until the cursor moves.
func (f *Forward) Item() *badger.Item { return f.it.Item() }

// Reached returns the greatest key at which the cursor has stood. It must stand at one.
func (f *Forward) Reached() []byte {
	if key := f.it.Item().Key(); bytes.Compare(key, f.far) > 0 {
		return key
	}
	return f.far
}

// Close frees the cursor.
func (f *Forward) Close() { f.it.Close() }

func (f *Forward) passDeleted() {
	for f.it.Valid() && f.it.Item().IsDeletedOrExpired() {
		f.leave()
	}
}

// leave passes all versions of the present key.
func (f *Forward) leave() {
	f.key = f.it.Item().KeyCopy(f.key)
	for range stepsOfSeek {
		f.it.Next()
		if !f.it.Valid() {
			return
		}
		order := bytes.Compare(f.it.Item().Key(), f.key)
		if order < 0 && bytes.Compare(f.key, f.far) > 0 {
			f.far = bytes.Clone(f.key)
		}
		if order != 0 {
			return
		}
	}
	f.it.Seek(append(f.key, 0))
}

func standsAt(it *badger.Iterator, key []byte) bool {
	return it.Valid() && bytes.Equal(it.Item().Key(), key)
}
