package write

import (
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
)

// noToken is never the token of a run, so a commit with it is broken.
const noToken = 0

// appendAdopted is appendInTurn. If the write commits a run that has read a replica, it has those
// reads adopted first.
//
// An adoption that fails does not answer the commit. An earlier try may have happened, and be the
// very reason why the keys differ. Or one may still arrive when a key is absent again, and pass. So
// the commit goes on as that of any broken run: under the shard's lock it looks for its receipt,
// and stores a refusal if another try may exist.
func (srv *Server) appendAdopted(
	ctx context.Context, r *insync.Term, ops []request.Op, o request.WriteOptions, sc *scratch,
) (lsn, seen cluster.LSN, err error) {
	if o.Run == nil || o.Run.Local == nil {
		return srv.appendInTurn(ctx, r, ops, o, sc)
	}
	s, run := srv.state.Serving.Load(), *o.Run
	if s == nil || s.Term != r {
		return 0, 0, ErrHeld
	}
	token, read, err := srv.env.Adopt(ctx, s, run.ID, run.Local)
	if err != nil {
		token = noToken
	}
	run.Tokens, sc.writer.Run = append(slices.Clip(run.Tokens), token), &run
	if err = ctx.Err(); err == nil {
		lsn, seen, err = srv.appendInTurn(ctx, r, ops, o, sc)
	}
	if lsn > 0 {
		return lsn, seen, err
	}
	srv.table.End(run.ID) // the caller has no token that would lead it here
	// No entry follows what the adoption has read, and yet the answer may end the call.
	refused := request.IsRefusal(err) && !errors.Is(err, kverr.ErrConflict)
	if err == nil || refused || errors.Is(err, kverr.ErrFull) {
		if why := r.Wait(ctx, read); why != nil {
			return 0, 0, why
		}
	}
	return 0, seen, err
}
