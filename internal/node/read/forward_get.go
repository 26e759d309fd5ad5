package read

import (
	"context"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
)

func (srv *Server) forwardGet(
	ctx context.Context, slot cluster.Slot, key []byte, o request.ReadOptions,
) (request.Item, error) {
	t, err := srv.peers.Target(slot, o.Hops, o.LocalOnly)
	if err != nil {
		return request.Item{}, err
	}
	e := forward.NewRequest(len(key))
	o.Hops++
	request.PutReadOptions(e, o)
	e.Bytes(key)
	d, err := srv.peers.Call(ctx, t, forward.Get, e)
	defer d.Release()
	if err != nil {
		srv.noteLag(&d.Decoder) // a key that is not found may be the one that the read has missed
		return request.Item{}, err
	}
	it := request.ReadItem(&d.Decoder)
	srv.noteLag(&d.Decoder)
	if err := d.End(); err != nil {
		return request.Item{}, err
	}
	it.Value = append([]byte{}, it.Value...)
	it.Key = key
	return it, nil
}

func (srv *Server) answerGet(
	ctx context.Context, _ forward.Kind, d *codec.Decoder, e *codec.Encoder,
) error {
	o := request.ReadReadOptions(d)
	key := d.Bytes()
	if err := d.End(); err != nil {
		return err
	}
	forward.NoteSlot(ctx, cluster.KeySlot(key))
	it, err := srv.Get(ctx, key, nil, o)
	if forward.PutOutcome(e, err) {
		it.Key = nil
		e.B = slices.Grow(e.B, len(it.Value)+itemSize)
		request.PutItem(e, &it)
	}
	return nil
}

// itemSize is enough for an encoded item without its key and value.
const itemSize = 64

// atOnce answers the reads of one stream that need not wait.
type atOnce struct {
	srv   *Server
	value []byte // is used again for the next one
}

// get answers a read of a slot that this node serves, unless the read may have to wait.
func (a *atOnce) get(
	ctx context.Context, s *state.Ownership, d *codec.Decoder, q *forward.Quick,
) forward.Rest {
	o, key := request.ReadReadOptions(d), d.Bytes()
	if d.End() != nil || request.CheckKey(key) != nil || o.Linearizable || !o.AtLeast.IsZero() {
		return nil
	}
	slot := cluster.KeySlot(key)
	if !s.Slots.Has(slot) {
		return nil
	}
	// While there is no intent, a read with AfterIntents is a default one.
	waits := o.AfterIntents
	o.AfterIntents = false
	before, some := a.srv.table.Intents()
	if waits && some {
		return nil
	}
	entry, err := a.srv.getUnexpired(ctx, s.Term, slot, key, a.value, o)
	if err != nil || o.NeedsCommit() && !s.Term.HasCommitted(entry.LSN) || a.srv.entitled(s, o) != nil {
		return nil
	}
	if after, _ := a.srv.table.Intents(); waits && after != before {
		return nil
	}
	it, err := a.srv.itemOf(s.Term, key, &entry)
	if err == nil && cap(it.Value) <= forward.QuickBytes {
		a.value = it.Value[:0]
	}
	if e := q.Answer(len(it.Value) + itemSize); forward.PutOutcome(e, err) {
		it.Key = nil
		request.PutItem(e, &it)
	}
	return nil
}
