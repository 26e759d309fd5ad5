package serve

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
)

// outlastFence gives a second chance to a write that was appended at lsn, and then failed with err.
//
// When the host that leads the voters dies, writes wait for its copy, and the primary's lease may
// run out during the election. A moment later the same term continues, with the write in its
// log. A write that is repeated finds that out by its next try. Below feature.WriteIDs a plain
// write is not repeated, and waits for it here.
func (srv *Server) outlastFence(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.WriteOptions, err error,
) error {
	if !srv.cfg.Hosted || o.Local || o.Repeats || o.Request.HasID() ||
		!errors.Is(err, kverr.ErrFenced) {
		return err
	}
	// The sender of a forwarded write cannot try again, so wait for the full time.
	ctx, cancel := context.WithTimeout(ctx, srv.state.RequestTimeout(false))
	defer cancel()
	for ctx.Err() == nil {
		moved, renewed := srv.state.Moved.Wait(), srv.lease.Renewed.Wait()
		if !r.MayContinue(srv.state.Load().Machine) {
			break
		}
		if srv.lease.Confirm(ctx, r, lsn) == nil {
			return srv.stillEnough(r, o)
		}
		select {
		case <-moved:
		case <-renewed:
		case <-ctx.Done():
		}
	}
	return err
}
