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
	// CountLasting counts the keys of a scan where they are stored. It returns false if it cannot,
	// or if one of them expires up to a time, in Unix milliseconds.
	CountLasting(prefix []byte, opts []Option, until int64) (_ int, can bool, _ error)
}

// Gated is any door of package kv. The large queries of its host share a few places.
type Gated interface {
	// TryEnter takes a place if one is free, and nobody waits.
	TryEnter() bool
	// Enter waits for a place, by the context of the Reader. It may fail with kv.ErrOverloaded.
	Enter() error
	// Leave gives a place back.
	Leave()
	// Reserve changes how many bytes a loop has of the host's memory for paused loops. It does not
	// wait. If it fails, which is with kv.ErrOverloaded, the loop keeps what it had.
	Reserve(had, wanted int) error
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
