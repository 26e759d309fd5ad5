package kv

import (
	"context"
	"time"

	"github.com/hessonite/kv/internal/node/request"
)

// Expire makes what a key holds expire after d. Zero or less counts as one millisecond. It fails
// with ErrNotFound if the key holds nothing.
func (n *Node) Expire(ctx context.Context, key []byte, d time.Duration, opts ...WriteOption) error {
	op := request.Op{Kind: request.OpExpire, Key: key, TTL: max(millis(d), 1)}
	return n.one(ctx, "Expire", op, opts, ofCalls|aCondition)
}

// Persist removes the expiry of a key. It fails with ErrNotFound if the key holds nothing.
func (n *Node) Persist(ctx context.Context, key []byte, opts ...WriteOption) error {
	op := request.Op{Kind: request.OpExpire, Key: key}
	return n.one(ctx, "Persist", op, opts, ofCalls|aCondition)
}

// Touch is a linearizable Lookup that prolongs the entry, as a session with a sliding expiry needs
// it. The entry then expires d from now, or up to a tenth of d earlier. So most calls write
// nothing. Touch never shortens the life of an entry, and leaves one alone that does not expire.
// It may be repeated after any error.
func (n *Node) Touch(ctx context.Context, key []byte, d time.Duration) (Item, error) {
	ctx, t := n.traced(ctx, "Touch", key)
	r := n.meter.Load().begin(aRead)
	it, err := n.n.Reads.Touch(ctx, key, millis(d))
	r.end(err)
	t.end(err)
	if err != nil {
		return Item{}, n.failed(err)
	}
	return item(it), nil
}
