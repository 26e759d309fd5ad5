package read

import (
	"context"
	"errors"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
)

// Touch reads a key, and makes it expire ttl ms from now unless it lives nine tenths of that
// anyway. It writes a point in time, so it cannot shorten the entry's life if clocks differ.
func (srv *Server) Touch(ctx context.Context, key []byte, ttl int64) (request.Item, error) {
	for unsure, done := false, ttl <= 0; ; {
		// Read linearizably: only a committed extension lets this call skip its own.
		it, err := srv.Get(ctx, key, nil, request.ReadOptions{Linearizable: true})
		if err == nil && !done && it.ExpiresAt != 0 {
			err = srv.state.NeedTime(ctx)
		}
		now := srv.cfg.Latest()
		if err == nil && (done || it.ExpiresAt == 0 || it.ExpiresAt >= now+ttl-ttl/10) {
			return it, nil
		}
		if err == nil {
			prolong := request.Op{Kind: request.OpProlong, Key: it.Key, ExpiresAt: now + ttl}
			_, err = srv.writes.Write(ctx, []request.Op{prolong}, request.WriteOptions{})
			done = err == nil
			unsure = unsure || done || errors.Is(err, kverr.ErrUnconfirmed)
			if done || errors.Is(err, kverr.ErrUnconfirmed) && ctx.Err() == nil {
				continue
			}
		}
		if unsure && !errors.Is(err, kverr.ErrNotFound) && !errors.Is(err, kverr.ErrUnconfirmed) {
			err = kverr.Both(kverr.ErrUnconfirmed, err)
		}
		return request.Item{}, err
	}
}
