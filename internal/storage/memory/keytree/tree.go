package keytree

import (
	"bytes"
	"sync"
	"sync/atomic"
)

// Tree is a set of keys. It copies what it keeps. Its methods are safe for concurrent use, unless
// they say otherwise.
type Tree struct {
	root    atomic.Pointer[node]
	counted bool
	_       [64]byte // all calls read the fields above, so these stay in a line of their own

	bytes atomic.Int64
	shape sync.Mutex // held while leaves are split or merged; lock it before the leaves
}

// New returns an empty tree.
func New() *Tree {
	t := &Tree{}
	t.Clear()
	return t
}

// NewCounted returns an empty tree that also answers Rank. In return, no other call may run beside
// Add or Remove.
func NewCounted() *Tree {
	t := New()
	t.counted = true
	return t
}

// Clear removes all keys, and returns the change of Bytes. It must not run beside Add or Remove.
func (t *Tree) Clear() (grown int64) {
	t.root.Store(newNode([]child{{leaf: &leaf{}}}))
	return -t.bytes.Swap(0)
}

// Bytes returns about how much more memory the tree takes than an empty one.
func (t *Tree) Bytes() int64 { return t.bytes.Load() }

// Add inserts a key unless it is there, and returns the change of Bytes.
func (t *Tree) Add(key []byte) (grown int64) { return t.change(key, +1) }

// Remove deletes a key if it is there, and returns the change of Bytes.
func (t *Tree) Remove(key []byte) (grown int64) { return t.change(key, -1) }

func (t *Tree) change(key []byte, by int) (grown int64) {
	l := t.lockLeaf(key)
	before := cap(l.data)
	var changed, unfit bool
	if by > 0 {
		changed, unfit = l.add(key), l.full()
	} else {
		changed, unfit = l.remove(key), l.sparse()
	}
	grown = int64(cap(l.data) - before)
	l.mu.Unlock()
	if changed && t.counted {
		for n := t.root.Load(); n != nil; {
			c := &n.children[n.find(key, false)]
			c.keys, n = c.keys+by, c.node
		}
	}
	if changed && unfit {
		grown += t.reshape(key)
	}
	if grown != 0 {
		t.bytes.Add(grown)
	}
	return grown
}

// bottom returns the lowest node on a key's path, and the place of the key's leaf in it. high is
// the upper bound of that leaf; nil is none. below is as for node.find.
func (t *Tree) bottom(key []byte, below bool) (n *node, i int, high []byte) {
	for n = t.root.Load(); ; n = n.children[i].node {
		if i = n.find(key, below); i+1 < len(n.children) {
			high = n.children[i+1].low
		}
		if n.children[i].node == nil {
			return n, i, high
		}
	}
}

// lockLeaf returns the leaf of a key, locked for writing.
func (t *Tree) lockLeaf(key []byte) *leaf {
	for {
		n, i, _ := t.bottom(key, false)
		l := n.children[i].leaf
		l.mu.Lock()
		if !l.gone {
			return l
		}
		l.mu.Unlock()
	}
}

// readLeaf returns the leaf of a key, locked for reading, and its bounds.
func (t *Tree) readLeaf(key []byte, below bool) (l *leaf, low, high []byte) {
	for {
		n, i, high := t.bottom(key, below)
		l := n.children[i].leaf
		l.mu.RLock()
		if !l.gone {
			return l, n.children[i].low, high
		}
		l.mu.RUnlock()
	}
}

// reshape splits the leaf of a key if it is full, or merges it with a neighbour if it is sparse.
// The old leaves stay locked until the new root is there, so whoever waits for them finds it.
func (t *Tree) reshape(key []byte) (grown int64) {
	t.shape.Lock()
	defer t.shape.Unlock()
	n, from, _ := t.bottom(key, false)
	l, to := n.children[from].leaf, from+1
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l
	if !l.full() {
		if !l.sparse() || len(n.children) == 1 {
			return 0
		}
		var other *leaf
		if from > 0 {
			from--
			other = n.children[from].leaf
		} else {
			other = n.children[to].leaf
			to++
		}
		other.mu.Lock() // only the holder of shape locks two leaves, so any order will do
		defer other.mu.Unlock()
		all = n.children[from].leaf.join(n.children[from+1].leaf)
	}
	old, fresh := n.children[from:to], leavesOf(all, n.children[from].low)
	for _, c := range old {
		c.leaf.gone = true
	}
	grown = weight(fresh) - weight(old) // before other writers can reach the new leaves
	t.setRoot(t.root.Load().rebuilt(key, n.with(from, to, fresh...)))
	return grown
}

// leavesOf returns a leaf as one child, or as two if it is full.
func leavesOf(l *leaf, low []byte) []child {
	if !l.full() {
		return []child{{leaf: l, low: low, keys: l.keys}}
	}
	left, right, bound := l.halves()
	return []child{{leaf: left, low: low, keys: left.keys},
		{leaf: right, low: bound, keys: right.keys}}
}

func weight(leaves []child) (n int64) {
	for _, c := range leaves {
		n += int64(leafOverhead + len(c.low) + cap(c.leaf.data))
	}
	return n
}

// setRoot replaces the root. It adds or removes a level if the new one calls for that.
func (t *Tree) setRoot(n *node) {
	switch {
	case len(n.children) > maxChildren:
		n = newNode(n.divided())
	case len(n.children) == 1 && n.children[0].node != nil:
		n = n.children[0].node
	}
	t.root.Store(n)
}

// Ascend calls f with the keys k with from <= k < to, in ascending order, until f returns false. If
// to is nil, there is no upper bound. A key that stays during the call comes once.
//
// One leaf at a time is locked for reading. So f must not block or call the tree. It must neither
// keep nor change the key.
func (t *Tree) Ascend(from, to []byte, f func(key []byte) bool) {
	for {
		l, _, high := t.readLeaf(from, false)
		more := l.ascend(from, to, f)
		l.mu.RUnlock()
		if !more || high == nil || to != nil && bytes.Compare(high, to) >= 0 {
			return
		}
		from = high
	}
}

// Descend is Ascend in descending order.
func (t *Tree) Descend(from, to []byte, f func(key []byte) bool) {
	for {
		l, low, _ := t.readLeaf(to, true)
		more := l.descend(from, to, f)
		l.mu.RUnlock()
		if !more || bytes.Compare(low, from) <= 0 {
			return
		}
		to = low
	}
}

// Rank returns how many keys are less than a bound. The tree must come from NewCounted.
func (t *Tree) Rank(bound []byte) (rank int) {
	for n := t.root.Load(); ; {
		i := n.find(bound, false)
		for j := range i {
			rank += n.children[j].keys
		}
		if l := n.children[i].leaf; l != nil {
			return rank + l.seek(bound).rank
		}
		n = n.children[i].node
	}
}
