package data

import (
	"context"
	"iter"

	"github.com/hessonite/kv"
)

// promptReader is Node.Reader without its wait for transactions that are committing. An operator
// must be able to look at the data while a transaction is stuck.
type promptReader struct {
	ctx context.Context
	n   *kv.Node
}

func (r promptReader) Get(key []byte) ([]byte, error)     { return r.n.Get(r.ctx, key) }
func (r promptReader) Lookup(key []byte) (kv.Item, error) { return r.n.Lookup(r.ctx, key) }

func (r promptReader) GetMany(keys [][]byte) ([]kv.Item, error) { return r.n.GetMany(r.ctx, keys) }

func (r promptReader) Scan(prefix []byte, opts ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	return r.n.Scan(r.ctx, prefix, append([]kv.ScanOption{kv.Sorted()}, opts...)...)
}
