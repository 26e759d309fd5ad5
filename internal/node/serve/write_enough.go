package serve

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/state"
)

// enoughMembers returns nil if as many members are in sync as MinInSync requires. Others may know
// of a new member before this node does: its Join may have returned already. So while the outcome
// of its entry is unknown here, enoughMembers waits, but no longer than a lease.
func (srv *Server) enoughMembers(ctx context.Context, r *insync.Term) error {
	if srv.cfg.Enough(r.Copies(srv.cfg.Hosted)) {
		return nil
	}
	need := srv.cfg.Need()
	wctx, cancel := srv.cfg.WithTimeout(ctx, srv.cfg.Lease())
	defer cancel()
	over := func(s *state.Snapshot) bool { return s.Term != r }
	err := srv.state.Wait(wctx, func(s *state.Snapshot) bool {
		return over(s) || r.Copies(srv.cfg.Hosted) >= need || !r.Entering()
	})
	switch has := r.Copies(srv.cfg.Hosted); {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, kverr.ErrClosed):
		return err
	case over(srv.state.Load()):
		// The request goes to the next primary.
		return ErrHeld
	case has < need:
		return fmt.Errorf("%w: %d of %d; attach replicas, or lower MinInSync",
			kverr.ErrNotEnoughReplicas, has, need)
	}
	return nil
}
