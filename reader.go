package kv

import (
	"context"
	"iter"
	"slices"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
)

// Reader reads keys. It is for code that should work in a transaction, in a snapshot, and outside
// both. *ReadTx and *Tx are Readers, and Node.Reader returns one.
type Reader interface {
	// Get returns the value of a key, or ErrNotFound.
	Get(key []byte) ([]byte, error)
	// Lookup returns the value of a key with its version and expiry, or ErrNotFound.
	Lookup(key []byte) (Item, error)
	// GetMany reads up to 8,192 keys. For a key that holds nothing, Item.Exists is false.
	GetMany(keys [][]byte) ([]Item, error)
	// Scan yields the entries whose keys have the prefix, always in key order. It accepts Between,
	// After, Reverse, Limit, KeysOnly and InSlot.
	Scan(prefix []byte, opts ...ScanOption) iter.Seq2[Item, error]
}

// Reader returns a Reader that calls the methods of the node with ctx and opts. Its reads are
// independent of each other: for reads of one moment, use ReadTransact or Snapshot. It is safe for
// concurrent use.
//
// A read that begins after one write of a transaction was seen finds its other writes too. For that
// it waits while a transaction across groups commits one of its keys, and a scan does so for the
// keys within each page. After Options.Patience the wait ends with ErrNoOwner. With Stale, AtLeast
// or EarlierData, a read does not wait, and makes no such promise.
func (n *Node) Reader(ctx context.Context, opts ...ReadScanOption) Reader {
	r := &nodeReader{n: n, ctx: ctx, scan: []ScanOption{Sorted()},
		read: make([]ReadOption, 0, len(opts)+1), plain: len(opts) == 0}
	r.entrance = hook.NewEntrance[door](&n.inside, readerDoor{r})
	for _, o := range opts {
		r.read, r.scan = append(r.read, o), append(r.scan, o)
	}
	r.read = append(r.read, afterIntents{})
	return r
}

// afterIntents makes a default read wait for intents. It comes last, to see the other options.
type afterIntents struct{}

func (afterIntents) applyRead(o node.ReadOptions) node.ReadOptions {
	o.AfterIntents = !o.Linearizable && o.Stale <= 0 && o.AtLeast.IsZero() && !o.Foreign
	return o
}
func (a afterIntents) applyScan(o *node.ScanOptions) { readWith(o, a) }

type nodeReader struct {
	entrance
	n     *Node
	ctx   context.Context
	read  []ReadOption
	scan  []ScanOption
	plain bool // it was given no options
}

func (r *nodeReader) Get(key []byte) ([]byte, error) { return r.n.Get(r.ctx, key, r.read...) }

func (r *nodeReader) Lookup(key []byte) (Item, error) { return r.n.Lookup(r.ctx, key, r.read...) }

func (r *nodeReader) GetMany(keys [][]byte) ([]Item, error) {
	return r.n.GetMany(r.ctx, keys, r.read...)
}

func (r *nodeReader) Scan(prefix []byte, opts ...ScanOption) iter.Seq2[Item, error] {
	return r.n.Scan(r.ctx, prefix, slices.Concat(r.scan, opts, []ScanOption{afterIntents{}})...)
}
