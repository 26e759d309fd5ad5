package read

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/state"
)

// This file has what the option AfterIntents needs beyond the steps of a linearizable read.
//
// A transaction shows its first effect only when each of its other writes is an intent. So a read
// that begins later finds all of them if it waits for the intents that there are at its start.

// pageAfterIntents reads a page again as long as it covers a key that had an intent at the start.
// The page may reach further each time, because those intents may have deleted keys.
func (srv *Server) pageAfterIntents(
	ctx context.Context, s *state.Ownership, q *pageQuery,
) (pageResult, error) {
	for pending := srv.table.PendingIn(q.keys()); ; {
		p, err := srv.page(ctx, s.Term, s.Set, q)
		if err != nil {
			return p, err
		}
		outdated, err := pending.Await(ctx, func(key []byte) bool { return q.covers(&p, key) })
		if err != nil || !outdated {
			return p, err
		}
	}
}

// covers reports whether the answer to a query would show a key of its range, if the key existed.
func (q *pageQuery) covers(p *pageResult, key []byte) bool {
	slot := cluster.KeySlot(key)
	beyond := func(cursor []byte) bool { return isBeyond(key, cursor, q.reverse) }
	switch at := int(slot); {
	case q.sorted:
		return p.Slots.Has(slot) && !beyond(p.After)
	case (at-q.slot)*q.step() < 0, !q.reaches(at):
		return false
	case at == q.slot && len(q.after) > 0 && !beyond(q.after):
		return false
	case at == p.Next:
		return len(p.After) > 0 && !beyond(p.After)
	default:
		return (p.Next-at)*q.step() > 0
	}
}
