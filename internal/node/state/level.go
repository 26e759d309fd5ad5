package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/replica"
)

// Has reports whether the cluster's feature level has opened a gate.
func (sh *Shared) Has(g feature.Gate) bool {
	return g.OpenAt(sh.Routes.Load().Level) || g.OpenAt(sh.cfg.Coordinator.View().Level)
}

// Need returns ErrInvalid unless a gate is open. what names the call or option. A new cluster
// raises its level by itself just after its bootstrap, and a node that has just started may have no
// view yet. So Need waits for as long as a request waits for a primary.
func (sh *Shared) Need(ctx context.Context, g feature.Gate, what string) error {
	if sh.Has(g) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	err := sh.Wait(waiting, func(*Snapshot) bool { return sh.Has(g) })
	v := sh.cfg.Coordinator.View()
	switch {
	case err == nil || errors.Is(err, kverr.ErrClosed):
		return err
	case len(v.Nodes) == 0:
		return errNoView
	}
	return kverr.Both(fmt.Errorf("%w: %s needs feature level %d, and the cluster is at level %d; "+
		"a new cluster gets there once all its hosts run, an upgraded one by cluster.SetLevel",
		kverr.ErrInvalid, what, g, v.Level), ctx.Err())
}

// SpansGroups is Config.SpansGroups for a call that begins. A host that has just started has no
// view yet, and so cannot tell. The call then waits until the feature level has the answer or the
// node has found its group, but no longer than a request waits for a primary.
func (sh *Shared) SpansGroups(ctx context.Context) (bool, error) {
	known := func(s *Snapshot) bool {
		lost := s.Machine.State == replica.Opening || s.Machine.State == replica.Unassigned
		return !sh.cfg.Hosted || !lost || sh.cfg.SpansGroups()
	}
	if known(sh.Load()) {
		return sh.cfg.SpansGroups(), nil
	}
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	if err := sh.Wait(waiting, known); err != nil && ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	if len(sh.cfg.Coordinator.View().Nodes) == 0 && !known(sh.Load()) {
		return false, errNoView
	}
	return sh.cfg.SpansGroups(), nil
}

var errNoView = fmt.Errorf("%w: this node has not heard of its cluster yet", kverr.ErrNoOwner)
