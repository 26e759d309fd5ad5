package cursor

import (
	"bytes"
	"errors"

	"github.com/dgraph-io/badger/v4"
)

// stepsOfSeekBelow is stepsOfSeek for a seek below a key, which needs a key of the greatest length.
const stepsOfSeekBelow = 128

// Backward goes through keys in descending order. It stands at no key until SeekBelow is called.
//
// Backwards, the newest version of a key comes last. An iterator knows it for the last only when it
// has moved on, and then Badger has reused the item. So one iterator looks ahead, and a second one
// follows it to the newest version.
type Backward struct {
	txn           *badger.Txn
	maxKey        int
	ahead, behind *badger.Iterator
	near          bool // behind stands at the last key that the cursor has shown

	// far is the least key after which it has come to a greater one, which only damage explains.
	far []byte

	key  []byte
	item *badger.Item
	err  error
}

// NewBackward returns a cursor for the keys that the options select, of which none is longer than
// maxKey bytes. The caller closes it.
func NewBackward(txn *badger.Txn, o badger.IteratorOptions, maxKey int) *Backward {
	o.AllVersions, o.Reverse = true, true
	return &Backward{
		txn: txn, maxKey: maxKey, ahead: txn.NewIterator(o), behind: txn.NewIterator(o),
	}
}

// SeekBelow goes to the greatest key that is less than end.
func (b *Backward) SeekBelow(end []byte) {
	b.key, b.near = append(b.key[:0], end...), false
	b.ahead.Seek(b.key)
	b.leave()
	b.Next()
}

// Next goes to the next lower key.
func (b *Backward) Next() {
	for b.item = nil; b.item == nil && b.err == nil && b.ahead.Valid(); {
		if bytes.Compare(b.ahead.Item().Key(), b.key) > 0 {
			b.far = bytes.Clone(b.Reached())
		}
		b.key = b.ahead.Item().KeyCopy(b.key)
		switch newest, deleted := b.leave(); {
		case deleted:
		case b.follow(newest):
			b.item = b.behind.Item()
		default:
			if b.item, b.err = b.txn.Get(b.key); errors.Is(b.err, badger.ErrKeyNotFound) {
				b.err = nil
			}
		}
	}
}

// From reports whether the cursor stands at a key that is not less than start.
func (b *Backward) From(start []byte) bool {
	return b.item != nil && bytes.Compare(b.key, start) >= 0
}

// Item returns the newest version of the present key. It is valid until the cursor moves.
func (b *Backward) Item() *badger.Item { return b.item }

// Reached returns the least key at which the cursor has stood.
func (b *Backward) Reached() []byte {
	if b.far != nil && bytes.Compare(b.far, b.key) < 0 {
		return b.far
	}
	return b.key
}

// Err returns the error that has stopped the cursor, if any.
func (b *Backward) Err() error { return b.err }

// Close frees the cursor.
func (b *Backward) Close() {
	b.ahead.Close()
	b.behind.Close()
}

// leave has the iterator ahead pass all versions of the present key. It returns the newest one, and
// whether that is a deletion. If there were too many to see it, it returns zero values.
func (b *Backward) leave() (newest uint64, deleted bool) {
	for steps := 0; standsAt(b.ahead, b.key); steps++ {
		if steps == stepsOfSeekBelow {
			b.ahead.Seek(greatestBelow(b.key, b.maxKey))
			return 0, false
		}
		newest, deleted = b.ahead.Item().Version(), b.ahead.Item().IsDeletedOrExpired()
		b.ahead.Next()
	}
	return newest, deleted
}

// follow moves the iterator behind to a version of the present key, if a few steps do that. It
// looks for the version and counts no steps, because a compaction may have dropped older versions
// that only one of the two iterators sees.
func (b *Backward) follow(version uint64) bool {
	if !b.near {
		b.behind.Seek(b.key)
	}
	for steps := 0; steps < stepsOfSeek && b.behind.Valid(); steps++ {
		if b.near = standsAt(b.behind, b.key) && b.behind.Item().Version() == version; b.near {
			return true
		}
		b.behind.Next()
	}
	b.near = false
	return false
}

// greatestBelow returns the greatest key that is less than key, and at most maxKey bytes long.
func greatestBelow(key []byte, maxKey int) []byte {
	last := len(key) - 1
	if key[last] == 0 {
		return key[:last]
	}
	below := bytes.Repeat([]byte{0xff}, max(maxKey, len(key)))
	copy(below, key)
	below[last]--
	return below
}
