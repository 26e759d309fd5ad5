package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/node/request"
)

// Update changes a key depending on what it holds. f gets the entry and an empty batch, and adds
// what is to happen. If the key holds nothing, old.Exists is false. The batch may also change other
// keys of the same slot. If it stays empty, Update returns the version that f has seen. As
// always, b.Set removes the expiry and the mark of an entry, unless it gets KeepTTL and Evictable.
//
// If another writer changes the key first, f runs again. So f must have no effect except on b, and
// on variables that it sets anew each time. What its last run has added happens once, also in a
// failover. After ErrUnconfirmed it has happened once or not at all.
//
// An error of f is returned as it is, and nothing has happened. If a condition that f has added is
// not met, Update fails with ErrConflict.
//
// Many Updates of one key hold each other up. On a node that is not the primary, an Update succeeds
// only if no other node changes the key for a round trip; it tries until ctx ends. For a counter,
// use Add. To read several keys, to write to other slots, or for a key that many nodes change, use
// Transact.
//
// Update accepts AckInSync, AckLocal, LocalOnly and WriteVersion.
func (n *Node) Update(
	ctx context.Context, key []byte, f func(old Item, b *Batch) error, opts ...WriteOption,
) (Version, error) {
	c := n.newCall()
	defer c.recycle()
	if err := c.config.apply(opts, ofCalls&^anID); err != nil {
		return c.ends(Version{}, err)
	}
	if f == nil {
		return c.ends(Version{}, fmt.Errorf("%w: Update without a function", ErrInvalid))
	}
	if err := n.n.NeedLevel(ctx, "Update"); err != nil {
		return c.ends(Version{}, err)
	}
	place := turn{of: n.turns, key: key}
	defer place.leave()
	var b Batch
	// A linearizable read waits for the commit, and by then a busy key has changed again. So after a
	// lost try Update reads without waiting. The condition of the write makes that safe.
	for lost, committed := false, true; ; lost = true {
		place.wait(ctx, lost)
		old, err := n.held(ctx, key,
			request.ReadOptions{Linearizable: committed, LocalOnly: c.config.opts.LocalOnly})
		if err != nil {
			return c.ends(Version{}, err)
		}
		b.Reset()
		err = f(old, &b)
		if !committed && (err != nil || b.Len() == 0) {
			committed = true // no write confirms what f has seen, and a failover could undo it
			continue
		}
		if err != nil {
			v, _ := c.ends(Version{}, nil)
			return v, err
		}
		if b.fault != nil || b.Len() == 0 {
			return c.ends(old.Version, b.fault)
		}
		unchanged := request.Op{Kind: request.OpRequire, Cond: request.CondVersion, Key: key,
			Version: old.Version}
		q := &c.config.request
		*q, c.config.opts.Request = request.Request{Source: request.DrawnID}, q
		v, err := n.n.Requests.Write(ctx, slices.Insert(b.ops, 0, unchanged), c.config.opts)
		if !errors.Is(err, ErrConflict) || q.Refused != 0 {
			return c.ends(v, err)
		}
		committed = false
	}
}

// held returns what a key holds, or that it holds nothing.
func (n *Node) held(ctx context.Context, key []byte, o request.ReadOptions) (Item, error) {
	if err := ctx.Err(); err != nil {
		return Item{}, err
	}
	it, err := n.n.Requests.Get(ctx, key, nil, o)
	if errors.Is(err, ErrNotFound) {
		return Item{Key: key}, nil
	}
	return item(it), err
}
