package read

import (
	"context"
	"errors"

	"github.com/hessonite/kv/internal/feature"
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
			err = srv.prolong(ctx, it, now+ttl)
			done = err == nil
			unsure = unsure || done || errors.Is(err, kverr.ErrUnconfirmed)
			if done || errors.Is(err, kverr.ErrConflict) ||
				errors.Is(err, kverr.ErrUnconfirmed) && ctx.Err() == nil {
				continue
			}
		}
		if unsure && !errors.Is(err, kverr.ErrNotFound) && !errors.Is(err, kverr.ErrUnconfirmed) {
			err = kverr.Both(kverr.ErrUnconfirmed, err)
		}
		return request.Item{}, err
	}
}

// prolong makes an entry live until a time. A primary of an older release needs a condition for
// that, which fails if the key is busy.
func (srv *Server) prolong(ctx context.Context, it request.Item, until int64) error {
	op := request.Op{Kind: request.OpProlong, Key: it.Key, ExpiresAt: until}
	if !srv.state.Has(feature.Prolong) {
		op.Kind, op.Cond, op.Version = request.OpExpire, request.CondVersion, it.Version
	}
	_, err := srv.writes.Write(ctx, []request.Op{op}, request.WriteOptions{})
	return err
}
