package hook

import "github.com/hessonite/kv/internal/storage"

// The doors of package kv have these methods too. Package bulkread is their one caller.

// Direct is the door of Node.Reader or of a snapshot. Where this node is the primary, it reads into
// one buffer.
type Direct[Option any] interface {
	// AppendKeys adds the keys of a scan to a list, each without its first cut bytes. If it returns
	// false, it has done nothing, and the caller scans.
	AppendKeys(to *storage.List, prefix []byte, opts []Option, cut int) (done bool, _ error)
	// CachedValues adds the values of keys that all exist to a list. If it returns false, the
	// caller drops what was added, and calls GetMany. lacking counts those that the cache lacked.
	// The list may be nil, as for storage.Cache.
	CachedValues(to *storage.List, keys [][]byte) (done bool, lacking int)
}

// Traced is any door of package kv. Read is kv.TableRead.
type Traced[Reader, Read any] interface {
	// BeginQuery returns a Reader whose calls are parts of one kv.Call. Both results are nil if the
	// node traces nothing. The Reader is nil if its calls are that already.
	BeginQuery() (Reader, Query[Read])
}

// Query is a query's part in a kv.Call.
type Query[Read any] interface {
	// Add adds to Call.Reads.
	Add(Read)
	// End ends the query. That ends the Call too, if the query has begun it.
	End(error)
}
