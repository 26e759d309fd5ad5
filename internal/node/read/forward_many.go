package read

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// forwardGetMany asks the primary of a slot for keys of its group.
func (srv *Server) forwardGetMany(
	ctx context.Context, slot cluster.Slot, keys []storage.Key, o request.ReadOptions,
) ([]request.Item, error) {
	t, err := srv.peers.Target(slot, o.Hops, o.LocalOnly)
	if err != nil {
		return nil, err
	}
	e := forward.NewRequest(keysSize(keys) + 3*len(keys))
	o.Hops++
	request.PutReadOptions(e, o)
	request.PutKeys(e, keys)
	// It is not released: the values are parts of its frame.
	d, err := srv.peers.Call(ctx, t, forward.GetMany, e)
	if err != nil {
		return nil, err
	}
	items := request.ReadItems(&d.Decoder, len(keys))
	if len(items) != len(keys) {
		d.Fail("fewer items than keys")
	}
	srv.noteLag(&d.Decoder)
	return items, d.End()
}

func (srv *Server) answerGetMany(
	ctx context.Context, _ forward.Kind, d *codec.Decoder, e *codec.Encoder,
) error {
	o, keys := request.ReadReadOptions(d), request.ReadKeys(d)
	if err := d.End(); err != nil {
		return err
	}
	if len(keys) > 0 {
		forward.NoteSlot(ctx, keys[0].Slot)
	}
	items, err := srv.getMany(ctx, keys, o)
	// By this node's view the keys may be of several groups. The answer is one frame all the same.
	for i, size := 0, 0; err == nil && i < len(items); i++ {
		if size += len(items[i].Value); size > maxManyBytes {
			err = errManyBytes
		}
	}
	if forward.PutOutcome(e, err) {
		request.PutItems(e, items)
	}
	return nil
}
