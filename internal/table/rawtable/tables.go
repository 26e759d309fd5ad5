package rawtable

import (
	"context"
	"iter"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// Tables yields the tables of the store, without telling whether they are partitioned. It reads one
// key of each, and ends after an error.
func Tables(ctx context.Context, n *kv.Node) iter.Seq2[format.Layout, error] {
	return func(yield func(format.Layout, error) bool) {
		for from := []byte(format.Root); ; {
			key, err := firstKey(ctx, n, from)
			if err != nil {
				yield(format.Layout{}, err)
				return
			}
			if key == nil {
				return
			}
			table, _ := format.Locate(key)
			if table.Prefix == "" {
				from = append(key, 0)
				continue
			}
			if !yield(format.Layout{Prefix: table.Prefix}, nil) {
				return
			}
			from = append([]byte(format.Root+table.Name()), '/'+1) // past all keys of the table
		}
	}
}

// firstKey returns the first key of any table that is not below from, or nil.
func firstKey(ctx context.Context, n *kv.Node, from []byte) ([]byte, error) {
	for it, err := range n.Reader(ctx, kv.Linearizable()).Scan([]byte(format.Root),
		kv.Between(from, nil), kv.KeysOnly(), kv.Limit(1)) {
		return it.Key, err
	}
	return nil, nil
}
