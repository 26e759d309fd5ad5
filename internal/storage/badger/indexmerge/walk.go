package indexmerge

import (
	"bytes"

	"github.com/dgraph-io/badger/v4"
)

// Walk goes through a range of the index, and stops at deleted keys too. An ordinary iterator
// would pass any number of those unseen, even beyond the range.
type Walk struct {
	it       *badger.Iterator
	from, to []byte
	reverse  bool

	Key      []byte // valid until the next call of Next
	Live     bool
	Versions int
	// Disordered says that Key does not follow the key before it, which only damage explains.
	Disordered bool
}

// NewWalk begins a walk over the keys from from on, and below to. The caller closes it.
func NewWalk(txn *badger.Txn, from, to []byte, reverse bool) Walk {
	// With the prefix that both bounds have, Badger leaves out the tables that lack it.
	n := 1
	for n < min(len(from), len(to)) && from[n] == to[n] {
		n++
	}
	it := txn.NewIterator(badger.IteratorOptions{
		Prefix: from[:n], Reverse: reverse, AllVersions: true,
	})
	if reverse {
		for it.Seek(to); it.Valid() && bytes.Equal(it.Item().Key(), to); {
			it.Next()
		}
	} else {
		it.Seek(from)
	}
	return Walk{it: it, from: from, to: to, reverse: reverse}
}

// Next goes to the next key, and reports whether there is one.
func (w *Walk) Next() bool {
	if !w.it.Valid() {
		return false
	}
	x := w.it.Item()
	if w.reverse && bytes.Compare(x.Key(), w.from) < 0 ||
		!w.reverse && bytes.Compare(x.Key(), w.to) >= 0 {
		return false
	}
	w.Disordered = w.Key != nil && bytes.Compare(x.Key(), w.Key) < 0 != w.reverse
	w.Key = append(w.Key[:0], x.Key()...)
	w.Live = !x.IsDeletedOrExpired()
	w.Versions = 1
	for w.it.Next(); w.it.Valid() && bytes.Equal(w.it.Item().Key(), w.Key); w.it.Next() {
		w.Versions++
		if w.reverse { // backwards, the newest version comes last
			w.Live = !w.it.Item().IsDeletedOrExpired()
		}
	}
	return true
}

// Seek leaves out the keys before key. Next has to follow.
func (w *Walk) Seek(key []byte) {
	if !w.it.Valid() || bytes.Compare(w.it.Item().Key(), key) > 0 != w.reverse {
		return // the next key is the one
	}
	w.Key = nil
	w.it.Seek(key)
}

// Close ends the walk.
func (w *Walk) Close() { w.it.Close() }
