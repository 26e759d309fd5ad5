package storage

import (
	"context"
	"errors"
)

// ErrNoIndex: the key index cannot answer yet. The slots can.
var ErrNoIndex = errors.New("the key index is being built")

// KeyIndex is the part of an engine that keeps its keys in order across all slots, without values.
// Package scan makes the pages of scans from it.
//
// The index has every key for which Get finds an entry, except hidden ones. For a while it may also
// have keys that are gone. So it never answers by itself: the caller looks up what it finds.
type KeyIndex interface {
	// Keys calls f with the keys of the index in a range, in order, until f returns false. A key
	// that stays during the call comes once. f must not keep the key, block, or call the engine.
	// Keys sees every write that Get would wait for, so the caller holds no shard's lock.
	//
	// If the index is not ready, an engine in memory builds it, and waits for that until ctx ends.
	// An engine on disk returns ErrNoIndex, and has not called f.
	Keys(ctx context.Context, r Range, reverse bool, f func(key []byte) bool) error
	// Lookup reads keys in their order, each as Select does. It returns the entries it finds,
	// without tombstones, and how many keys it has read. It stops once the entries' keys and values
	// have at least the given number of bytes. Each entry's Key is the caller's slice. With
	// keysOnly, Value is nil.
	Lookup(keys []Key, keysOnly bool, bytes int) (entries []Entry, read int, err error)
	// Index returns the state of the index. It is cheap enough to be called for every page.
	Index() IndexStatus
	// KeepIndex counts as a use of the index, and starts its build if there is none. It does not
	// wait. An engine on disk always keeps its index, and does nothing.
	KeepIndex()
}

// IndexState tells whether an engine has a key index.
type IndexState uint8

// States of the key index.
const (
	IndexNone     IndexState = iota // in memory, while no scan needs one
	IndexBuilding                   // also while it is corrected after a sync
	IndexReady
)

// IndexStatus is the state of the key index, and the progress of its build.
type IndexStatus struct {
	State IndexState
	// Done is how many keys a build has passed, of about Total. Both are zero outside a build.
	Done, Total int64
}
