package badger

import (
	"bytes"
	"context"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// indexSlot stands for the key index among the slots that have gaps.
const indexSlot = cluster.Slot(cluster.NumSlots)

// gapPiece is how many dead keys a scan passes before it notes them, though more follow. At the end
// of a long series, so many keys may have been born in the whole store that it can note nothing.
const gapPiece = 16 * gapKeys

// Keys implements storage.KeyIndex. It reads the state after the last committed run.
func (e *Engine) Keys(
	_ context.Context, r storage.Range, reverse bool, f func(key []byte) bool,
) (err error) {
	c, err := e.use()
	if err != nil {
		return err
	}
	defer c.release()
	if !c.index.ready() {
		return storage.ErrNoIndex
	}
	if r.IsEmpty() {
		return nil
	}
	k := keyRange{layout.IndexKey(r.From), layout.IndexEnd}
	if r.To != nil {
		k.to = layout.IndexKey(r.To)
	}
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	p := c.pass(indexSlot, nil)
	defer p.end()
	txn := c.read(p.seq)
	defer txn.Discard()
	w := walkIndex(txn, k, reverse)
	defer w.it.Close()
	p.liveKeys(&w, f)
	return nil
}

// liveKeys calls f with the live keys of a walk. It uses and notes gaps.
func (p *passing) liveKeys(w *indexWalk, f func(key []byte) bool) {
	var first, last []byte // of the present series of dead keys
	note := func() {
		if p.dead >= gapKeys && w.reverse {
			p.note(string(last), string(first)+"\x00")
		} else if p.dead >= gapKeys {
			p.note(string(first), string(last)+"\x00")
		}
	}
	for w.next() {
		if w.live {
			note()
			if p.dead = 0; !f(w.key[1:]) {
				return
			}
			continue
		}
		if p.dead == 0 {
			first = append(first[:0], w.key...)
		}
		last = append(last[:0], w.key...)
		p.dead, p.total = p.dead+w.versions, p.total+w.versions
		if p.dead >= gapPiece {
			note()
			p.dead = gapKeys
		}
		jump := p.gaps.End
		if w.reverse {
			jump = p.gaps.Start
		}
		if to := jump(w.key); to != nil {
			w.it.Seek(to)
		}
	}
	note()
}

// indexWalk goes through a range of the index, and stops at deleted keys too. An ordinary iterator
// would pass any number of those unseen, even beyond the range.
type indexWalk struct {
	it      *badger.Iterator
	keys    keyRange
	reverse bool

	key      []byte // valid until the next call of next
	live     bool
	versions int
}

// walkIndex begins a walk. The caller closes its iterator.
func walkIndex(txn *badger.Txn, k keyRange, reverse bool) indexWalk {
	// With the prefix that both bounds have, Badger leaves out the tables that lack it.
	n := 1
	for n < min(len(k.from), len(k.to)) && k.from[n] == k.to[n] {
		n++
	}
	it := txn.NewIterator(badger.IteratorOptions{
		Prefix: k.from[:n], Reverse: reverse, AllVersions: true,
	})
	if reverse {
		for it.Seek(k.to); it.Valid() && bytes.Equal(it.Item().Key(), k.to); {
			it.Next()
		}
	} else {
		it.Seek(k.from)
	}
	return indexWalk{it: it, keys: k, reverse: reverse}
}

// next goes to the next key, and reports whether there is one.
func (w *indexWalk) next() bool {
	if !w.it.Valid() {
		return false
	}
	x := w.it.Item()
	if w.reverse && bytes.Compare(x.Key(), w.keys.from) < 0 ||
		!w.reverse && bytes.Compare(x.Key(), w.keys.to) >= 0 {
		return false
	}
	w.key, w.live, w.versions = append(w.key[:0], x.Key()...), !x.IsDeletedOrExpired(), 1
	for w.it.Next(); w.it.Valid() && bytes.Equal(w.it.Item().Key(), w.key); w.it.Next() {
		if w.versions++; w.reverse { // backwards, the newest version comes last
			w.live = !w.it.Item().IsDeletedOrExpired()
		}
	}
	return true
}
