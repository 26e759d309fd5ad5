package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/trace"
)

// NeedView returns an error unless the node has a view. It waits for the first one as long as a
// request waits for a primary.
func (sh *Shared) NeedView(ctx context.Context) error {
	return sh.Need(ctx, feature.Gate(feature.Floor), "this release")
}

var errNoView = fmt.Errorf("%w: this node has not heard of its cluster yet", kverr.ErrNoOwner)

// Need returns ErrInvalid unless a gate is open. what names the call or option. It fails at once,
// unless the level may be about to change. Then it waits as long as a request waits for a primary.
func (sh *Shared) Need(ctx context.Context, g feature.Gate, what string) error {
	if g.OpenAt(sh.Routes.Load().Level) {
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
		return kverr.Both(errNoView, ctx.Err())
	}
	return kverr.Both(LevelError(what, g, v.Level), ctx.Err())
}

// levelStands reports whether it is of no use to wait for a higher level than that of a view. A
// node that has just started may have an old view or none. The cluster does not list a worker,
// which goes by whether it reaches the voters.
func (sh *Shared) levelStands(v cluster.View) bool {
	return v.Level > 0 && (sh.AnnouncedIn(v) || sh.cfg.Worker && sh.Explain() == nil)
}

// LevelError is the error of a call that needs a gate which the cluster's level has not opened.
func LevelError(what string, g feature.Gate, level uint32) error {
	return fmt.Errorf("%w: %s needs feature level %d, and the cluster is at level %d; once all "+
		"hosts and workers run this release, raise it with `kvctl level max` or cluster.SetLevel, "+
		"or let kvhost.Options.RaiseLevelAfter do that", kverr.ErrInvalid, what, g, level)
}
