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
//
// A host that has just started passes through old views while it replays its log. So it also waits
// for one that lists it as it runs now.
func (sh *Shared) NeedView(ctx context.Context) error {
	isCurrent := func(*Snapshot) bool {
		v := sh.cfg.Coordinator.View()
		replays := sh.cfg.Hosted && !sh.cfg.Worker && !sh.AnnouncedIn(v)
		return v.Level >= feature.Floor && !replays
	}
	if isCurrent(nil) {
		return nil
	}
	defer trace.Begin(ctx, trace.Primary).End()
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	switch err := sh.Wait(waiting, isCurrent); {
	case sh.cfg.Coordinator.View().Level >= feature.Floor:
		return nil
	case errors.Is(err, kverr.ErrClosed):
		return err
	}
	return kverr.Both(errNoView, ctx.Err())
}
