package serve

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// forwardGetMany asks the primary of a slot for keys of its group.
func (srv *Server) forwardGetMany(
	ctx context.Context, slot cluster.Slot, keys []storage.Key, o request.ReadOptions,
) ([]request.Item, error) {
	t, err := srv.forwardTo(slot, o.Hops, o.LocalOnly)
	if err != nil {
		return nil, err
	}
	o.Hops++
	e := newRequest(keysSize(keys) + 3*len(keys))
	request.PutReadOptions(e, o)
	putKeys(e, keys)
	d, err := srv.call(ctx, t, reqGetMany, e) // not released: the values are parts of its frame
	if err != nil {
		return nil, err
	}
	items := readItems(&d.Decoder, len(keys))
	if len(items) != len(keys) {
		d.Fail("fewer items than keys")
	}
	return items, d.End()
}

func (srv *Server) answerGetMany(ctx context.Context, d *codec.Decoder, e *codec.Encoder) error {
	o, keys := request.ReadReadOptions(d), readKeys(d)
	if err := d.End(); err != nil {
		return err
	}
	items, err := srv.getMany(ctx, keys, o)
	// By this node's view the keys may be of several groups. The answer is one frame all the same.
	for i, size := 0, 0; err == nil && i < len(items); i++ {
		if size += len(items[i].Value); size > maxManyBytes {
			err = errManyBytes
		}
	}
	if putOutcome(e, err) {
		putItems(e, items)
	}
	return nil
}

func putKeys(e *codec.Encoder, keys []storage.Key) {
	e.Uvarint(uint64(len(keys)))
	for _, k := range keys {
		e.Bytes(k.Key)
	}
}

// readKeys decodes one key or more. They are parts of the message.
func readKeys(d *codec.Decoder) []storage.Key {
	n := d.Uvarint()
	if n == 0 || n > uint64(min(maxManyKeys, len(d.B)/2)) {
		d.Fail("number of keys out of range")
		return nil
	}
	keys := make([]storage.Key, n)
	for i := range keys {
		key := d.Bytes()
		if len(key) == 0 || len(key) > record.MaxKey {
			d.Fail("length of a key out of range")
			return nil
		}
		keys[i] = storage.Key{Slot: cluster.KeySlot(key), Key: key}
	}
	return keys
}
