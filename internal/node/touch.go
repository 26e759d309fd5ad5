package node

import (
	"context"
	"errors"
)

// Touch reads a key, and makes it expire ttl ms from now unless it lives nine tenths of that anyway.
// It writes a point in time, so it cannot shorten the entry's life if clocks differ.
func (n *Node) Touch(ctx context.Context, key []byte, ttl int64) (Item, error) {
	for unsure := false; ; {
		// Only a prolongation that is committed may save this call its own.
		it, err := n.Get(ctx, key, nil, ReadOptions{Linearizable: true})
		now := n.wall()
		if err == nil && ttl > 0 && it.ExpiresAt != 0 && it.ExpiresAt < now+ttl-ttl/10 {
			it.ExpiresAt = now + ttl
			it.Version, err = n.Write(ctx, []Op{{Kind: OpExpire, Key: key, ExpiresAt: it.ExpiresAt,
				Cond: CondVersion, Version: it.Version}}, WriteOptions{})
			unsure = unsure || errors.Is(err, ErrUnconfirmed)
			if errors.Is(err, ErrConflict) || errors.Is(err, ErrUnconfirmed) && ctx.Err() == nil {
				continue
			}
		}
		switch {
		case err == nil:
			return it, nil
		case unsure && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrUnconfirmed):
			err = both(ErrUnconfirmed, err)
		}
		return Item{}, err
	}
}
