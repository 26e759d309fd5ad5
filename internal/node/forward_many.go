package node

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// forwardGetMany asks the primary of a slot for keys of its group.
func (n *Node) forwardGetMany(
	ctx context.Context, slot cluster.Slot, keys []storage.Key, o ReadOptions,
) ([]Item, error) {
	t, err := n.forwardTo(slot, o.hops, o.LocalOnly)
	if err != nil {
		return nil, err
	}
	o.hops++
	e := newRequest(keysSize(keys) + 3*len(keys))
	e.readOptions(o)
	e.keys(keys)
	d, err := n.call(ctx, t, reqGetMany, e) // not released: the values are parts of its frame
	if err != nil {
		return nil, err
	}
	items := d.items(len(keys))
	if len(items) != len(keys) {
		d.fail("fewer items than keys")
	}
	return items, d.end()
}

func (n *Node) answerGetMany(ctx context.Context, d *decoder, e *encoder) error {
	o, keys := d.readOptions(), d.keys()
	if err := d.end(); err != nil {
		return err
	}
	items, err := n.getMany(ctx, keys, o)
	// By this node's view the keys may be of several groups. The answer is one frame all the same.
	for i, size := 0, 0; err == nil && i < len(items); i++ {
		if size += len(items[i].Value); size > maxManyBytes {
			err = errManyBytes
		}
	}
	if e.outcome(err) {
		e.items(items)
	}
	return nil
}

func (e *encoder) keys(keys []storage.Key) {
	e.uvar(uint64(len(keys)))
	for _, k := range keys {
		e.bytes(k.Key)
	}
}

// keys decodes one key or more. They are parts of the message.
func (d *decoder) keys() []storage.Key {
	n := d.uvar()
	if n == 0 || n > uint64(min(maxManyKeys, len(d.b)/2)) {
		d.fail("number of keys out of range")
		return nil
	}
	keys := make([]storage.Key, n)
	for i := range keys {
		key := d.bytes()
		if len(key) == 0 || len(key) > record.MaxKey {
			d.fail("length of a key out of range")
			return nil
		}
		keys[i] = storage.Key{Slot: cluster.KeySlot(key), Key: key}
	}
	return keys
}
