package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/trace"
)

var errNoView = fmt.Errorf("%w: this node has not heard of its cluster yet", kverr.ErrNoOwner)

// NeedView returns an error unless the node has a view. It waits for the first one as long as a
// request waits for a primary. A view below the floor does not count: the cluster is about to leave
// that level.
func (sh *Shared) NeedView(ctx context.Context) error {
	if sh.Routes.Load().Level >= feature.Floor {
		return nil
	}
	defer trace.Begin(ctx).End(trace.Primary)
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	hasView := func(*Snapshot) bool { return sh.cfg.Coordinator.View().Level >= feature.Floor }
	switch err := sh.Wait(waiting, hasView); {
	case hasView(nil):
		return nil
	case errors.Is(err, kverr.ErrClosed):
		return err
	}
	return kverr.Both(errNoView, ctx.Err())
}
