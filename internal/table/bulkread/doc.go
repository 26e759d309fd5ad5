// Package bulkread reads the thousands of index entries and records that a query of a table passes,
// makes the query one call for kv.Options.Trace, and lets large queries take turns.
//
// Its functions take any kv.Reader, and show exactly what its Scan and GetMany show. On a primary,
// outside a transaction, they go from the store's cache into one buffer. Everywhere else they are
// ordinary reads. No function of the caller runs while the store holds a lock.
//
// The copy runs under the cache's lock, for about a thousand entries at a time. These reads use it:
//
//   - A page of keys is a page of an ordinary scan, which waits for intents and commits, and checks
//     the lease. It ends before a gap in the cache or an expired entry, and the next page is read
//     in the usual way.
//   - Values come from the cache only if it has them all, none has expired, all are committed, the
//     node has had no intent meanwhile, and its lease holds afterwards. Such a read never waits,
//     but falls back on GetMany.
//   - A count needs the whole range in the cache, and otherwise Badger counts. Expired entries are
//     deleted first, as in any count.
//
// A read of more than 128 keys fills the cache only when it is repeated, so that one pass over all
// data displaces nothing. A repeated count fills up to a quarter of it. A snapshot keeps what
// comes from the cache unless one of those keys has changed since its moment. Transactions and
// reads of a host's copy always take the usual way, because their reads must be noted or checked.
package bulkread

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

type (
	door   = hook.Door[*kv.Node, kv.Reader, kv.ScanOption, kv.Item]
	direct = hook.Direct[kv.ScanOption]
)

// doorOf returns the internal methods of a Reader of package kv, or nil for a user's own Reader.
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
