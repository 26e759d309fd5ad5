// Package bulkread reads the thousands of index entries and records that a query of package kvtable
// passes, and makes the query one call for kv.Options.Trace.
//
// Its functions take any kv.Reader, and show exactly what its Scan and GetMany show. On a primary,
// outside a transaction, they go from the store's cache into one buffer. Everywhere else they are
// ordinary reads. No function of the caller runs while the store holds a lock.
package bulkread

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

type (
	door   = hook.Door[*kv.Node, kv.Reader, kv.ScanOption, kv.Item]
	direct = hook.Direct[kv.ScanOption]
)

// doorOf returns nil for a user's own Reader.
func doorOf(r kv.Reader) door {
	if own, ok := r.(hook.Reader[door]); ok {
		return hook.DoorOf(own)
	}
	return nil
}

// expiryOf returns the expiry of an item as a List has it.
func expiryOf(it *kv.Item) int64 {
	if it.ExpiresAt.IsZero() {
		return 0
	}
	return it.ExpiresAt.UnixMilli()
}
