package keytree

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// How many children an inner node has. Only the root may have fewer.
const (
	minChildren = 8
	maxChildren = 32
)

// node is an inner node. Nothing in it changes, except the counts of a counted tree.
type node struct {
	children []child
	// The bounds between the children all begin with prefix. heads has the next eight bytes of
	// each, so that a search reads few of the bounds, which are scattered over memory.
	prefix []byte
	heads  []uint64
}

// child is a node or a leaf. Its keys are at least low, and less than the next child's low.
type child struct {
	node *node
	leaf *leaf
	low  []byte
	keys int // right only in a counted tree
}

func head(b []byte) uint64 {
	var padded [8]byte
	copy(padded[:], b)
	return binary.BigEndian.Uint64(padded[:])
}

func newNode(children []child) *node {
	n := &node{children: children}
	if len(children) > 1 {
		first, last := children[1].low, children[len(children)-1].low
		n.prefix = first[:common(first, last)]
		n.heads = make([]uint64, len(children)-1)
		for i := range n.heads {
			n.heads[i] = head(children[i+1].low[len(n.prefix):])
		}
	}
	return n
}

// find returns the child to which a key belongs. With below, it returns the one to which the keys
// just below it belong; then nil is above all keys.
func (n *node) find(key []byte, below bool) int {
	switch {
	case below && key == nil:
		return len(n.heads)
	case bytes.HasPrefix(key, n.prefix):
	case bytes.Compare(key, n.prefix) < 0:
		return 0
	default:
		return len(n.heads)
	}
	h, i := head(key[len(n.prefix):]), 0
	for i < len(n.heads) && n.heads[i] < h {
		i++
	}
	for ; i < len(n.heads) && n.heads[i] == h; i++ {
		if c := bytes.Compare(n.children[i+1].low, key); c > 0 || c == 0 && below {
			break
		}
	}
	return i
}

// asChild returns the node as a child of another.
func (n *node) asChild() child {
	c := child{node: n, low: n.children[0].low}
	for i := range n.children {
		c.keys += n.children[i].keys
	}
	return c
}

// with returns a copy of the node that has others in the place of children[from:to].
func (n *node) with(from, to int, others ...child) *node {
	children := slices.Concat(n.children[:from], others, n.children[to:])
	if to-from == 1 && len(others) == 1 { // the bounds are the same
		return &node{children, n.prefix, n.heads}
	}
	return newNode(children)
}

// divided returns the node as one child, or as two if it is too large.
func (n *node) divided() []child {
	if len(n.children) <= maxChildren {
		return []child{n.asChild()}
	}
	half := len(n.children) / 2
	left, right := slices.Clone(n.children[:half]), slices.Clone(n.children[half:])
	return []child{newNode(left).asChild(), newNode(right).asChild()}
}

// rebuilt returns a copy of the node, in which bottom replaces the lowest node on a key's path.
func (n *node) rebuilt(key []byte, bottom *node) *node {
	i := n.find(key, false)
	if n.children[i].node == nil {
		return bottom
	}
	sub := n.children[i].node.rebuilt(key, bottom)
	switch {
	case len(sub.children) >= minChildren:
		return n.with(i, i+1, sub.divided()...)
	case i > 0:
		sub = newNode(slices.Concat(n.children[i-1].node.children, sub.children))
		return n.with(i-1, i+1, sub.divided()...)
	}
	sub = newNode(slices.Concat(sub.children, n.children[1].node.children))
	return n.with(0, 2, sub.divided()...)
}
