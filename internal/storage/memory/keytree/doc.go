// Package keytree is an ordered set of keys: a B+ tree that takes a few bytes for each key, and
// that many goroutines can change at once.
//
// A leaf is one []byte. It stores of each key only what differs from the key before (prefix
// compression), and has a lock of its own. The inner nodes never change, so a search takes no lock
// until it is at the leaf. A split or a merge makes new leaves, copies the path to them, and
// replaces the root. A search that arrives at an old leaf starts again.
package keytree
