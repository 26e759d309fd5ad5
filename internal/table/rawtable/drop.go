package rawtable

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// dropStep is how many keys one transaction deletes. The longest ones still fit.
const dropStep = 240

// DropIndex removes an index or a sum, as kvtable's DropIndex does, but it does not wait through a
// failover. Either layout of the table will do. After an error, call it again.
func DropIndex(ctx context.Context, n *kv.Node, table format.Layout, name string) error {
	// step calls f in a transaction, with the schema as it is then.
	step := func(f func(*kv.Tx, format.Schema)) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			copies, err := tx.GetMany([][]byte{table.AnySchema()})
			if err != nil {
				return err
			}
			s, err := format.DecodeSchema(copies[0].Value)
			if err != nil {
				return err
			}
			table.Partitioned = s.Partitioned
			f(tx, s)
			return nil
		})
	}
	var x format.Index
	err := step(func(tx *kv.Tx, s format.Schema) {
		x = s.Named(name)
		if x.Kept() {
			table.Replace(tx, s, x, x.AsDropped())
		}
	})
	if err != nil {
		return err
	}
	if x.Number == 0 {
		return nil
	}
	for _, base := range table.PrefixesOf(name) {
		for after := []byte(nil); ; {
			keys, err := nextKeys(ctx, n, base, after)
			if err != nil {
				return err
			}
			if len(keys) == 0 {
				break
			}
			var replaced bool // by a new index with the same name
			err = step(func(tx *kv.Tx, s format.Schema) {
				replaced = s.Named(name) != x.AsDropped()
				if replaced {
					return
				}
				for _, key := range keys {
					tx.Delete(key)
				}
			})
			if err != nil {
				return err
			}
			if replaced {
				return nil
			}
			after = keys[len(keys)-1]
		}
	}
	return nil
}

// nextKeys returns up to dropStep keys with a prefix that follow a key.
func nextKeys(ctx context.Context, n *kv.Node, base string, after []byte) (keys [][]byte, _ error) {
	for it, err := range n.Reader(ctx, kv.Linearizable()).Scan([]byte(base), kv.KeysOnly(),
		kv.After(after), kv.Limit(dropStep)) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, it.Key)
	}
	return keys, nil
}
