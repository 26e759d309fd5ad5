package kv

import (
	"context"

	"github.com/hessonite/kv/internal/node/request"
)

// GetMany reads several keys, with one request to each group that holds some. The items are in the
// order of the keys, and Item.Key is the key that was passed. For a key that holds nothing, Exists
// is false and Value is nil.
//
// What one group holds is of one moment: a batch is seen wholly or not at all. Items of different
// groups may be of different moments. An error of one group is that of the whole call.
//
// The error is ErrTooLarge for more than 8,192 keys, or if the keys or the values of one group have
// more than 64 MiB.
func (n *Node) GetMany(ctx context.Context, keys [][]byte, opts ...ReadOption) ([]Item, error) {
	ctx, t := n.traced(ctx, "GetMany", nil)
	t.usesAll(keys)
	r := n.meter.Load().begin(aRead)
	found, err := n.n.Reads.GetMany(ctx, keys, readOptions(opts))
	r.end(err)
	t.end(err)
	if err != nil {
		return nil, n.failed(err)
	}
	return itemsFor(keys, found), nil
}

// itemsFor returns the items that a read of keys has found.
func itemsFor(keys [][]byte, found []request.Item) []Item {
	items := make([]Item, len(found))
	for i := range found {
		if !found[i].Version.IsZero() {
			items[i] = item(found[i])
		}
		items[i].Key = keys[i]
	}
	return items
}
