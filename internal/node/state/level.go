package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/replica"
)

// Has reports whether the cluster's feature level has opened a gate.
func (sh *Shared) Has(g feature.Gate) bool {
	return g.OpenAt(sh.Routes.Load().Level) || g.OpenAt(sh.cfg.Coordinator.View().Level)
}

// Need returns ErrInvalid unless a gate is open. what names the call or option. It fails at once,
// unless the level may be about to change. Then it waits as long as a request waits for a primary.
func (sh *Shared) Need(ctx context.Context, g feature.Gate, what string) error {
	if sh.Has(g) {
		return nil
	}
	defer trace.Begin(ctx).End(trace.Primary)
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	var v cluster.View
	err := sh.Wait(waiting, func(*Snapshot) bool {
		v = sh.cfg.Coordinator.View()
		return g.OpenAt(v.Level) || sh.levelStands(v)
	})
	switch {
	case g.OpenAt(v.Level):
		return nil
	case errors.Is(err, kverr.ErrClosed):
		return err
	case len(v.Nodes) == 0:
		return errNoView
	}
	return kverr.Both(LevelError(what, g, v.Level), ctx.Err())
}

// levelStands reports whether it is of no use to wait for a higher level than that of a view. A new
// cluster leaves level 0 by itself, and a node that has just started may have an old view or none.
// The cluster does not list a worker, which goes by whether it reaches the voters.
func (sh *Shared) levelStands(v cluster.View) bool {
	return v.Level > 0 && (sh.AnnouncedIn(v) || sh.cfg.Worker && sh.Explain() == nil)
}

// LevelError is the error of a call that needs a gate which the cluster's level has not opened.
func LevelError(what string, g feature.Gate, level uint32) error {
	advice := "once all hosts and workers run this release, raise it with `kvctl level max` or " +
		"cluster.SetLevel, or let kvhost.Options.RaiseLevelAfter do that"
	if level == 0 {
		advice = "a new cluster gets there once all its hosts run; if it was upgraded: " + advice
	}
	return fmt.Errorf("%w: %s needs feature level %d, and the cluster is at level %d; %s",
		kverr.ErrInvalid, what, g, level, advice)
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
