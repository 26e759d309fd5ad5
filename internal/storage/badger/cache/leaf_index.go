package cache

import (
	"bytes"

	"github.com/tidwall/btree"
)

// leafIndex finds the leaves of a tree by their keys.
//
// It is an interface only to hide the generic B-tree. The compiler builds all methods of a generic
// type again in each package from which that type can be reached, which here would be each package
// that imports kv.
type leafIndex interface {
	add(*leaf)
	remove(*leaf)
	// covering returns the leaf that has the key, or would get it.
	covering(key []byte) *leaf
	last() *leaf
}

// bound finds a leaf. The leaf has the keys from this one on, up to the bound of the next leaf.
type bound struct {
	from []byte
	leaf *leaf
}

type boundTree struct{ bounds *btree.BTreeG[bound] }

func newLeafIndex() leafIndex {
	less := func(a, b bound) bool { return bytes.Compare(a.from, b.from) < 0 }
	return boundTree{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

func (t boundTree) add(l *leaf) { t.bounds.Set(bound{l.from, l}) }

func (t boundTree) remove(l *leaf) { t.bounds.Delete(bound{from: l.from}) }

func (t boundTree) covering(key []byte) (found *leaf) {
	t.bounds.Descend(bound{from: key}, func(b bound) bool {
		found = b.leaf
		return false
	})
	return found
}

func (t boundTree) last() *leaf {
	b, _ := t.bounds.Max()
	return b.leaf
}
