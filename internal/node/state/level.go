package state

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/kverr"
)

// CallsLevel is the feature level from which all nodes know receipts, evictable entries, and the
// requests that came with them.
const CallsLevel = 3

// HasLevel reports whether the cluster is at CallsLevel.
func (sh *Shared) HasLevel() bool { return sh.isAtLevel(CallsLevel) }

func (sh *Shared) isAtLevel(level uint32) bool {
	return sh.Routes.Load().Level >= level || sh.cfg.Coordinator.View().Level >= level
}

// NeedLevel returns ErrInvalid unless the cluster is at CallsLevel. what names the call or option.
// A new cluster raises its level by itself just after its bootstrap, and a node that has just
// started may have no view yet. So NeedLevel waits for as long as a request waits for a primary.
func (sh *Shared) NeedLevel(ctx context.Context, what string) error {
	return sh.NeedLevelOf(ctx, CallsLevel, what)
}

// NeedLevelOf is NeedLevel for any level.
func (sh *Shared) NeedLevelOf(ctx context.Context, level uint32, what string) error {
	if sh.isAtLevel(level) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	err := sh.Wait(waiting, func(*Snapshot) bool { return sh.isAtLevel(level) })
	v := sh.cfg.Coordinator.View()
	switch {
	case err == nil || errors.Is(err, kverr.ErrClosed):
		return err
	case len(v.Nodes) == 0:
		return fmt.Errorf("%w: this node has not heard of its cluster yet", kverr.ErrNoOwner)
	}
	return kverr.Both(fmt.Errorf("%w: %s needs feature level %d, and the cluster is at level %d; "+
		"a new cluster gets there once all its hosts run, an upgraded one by cluster.SetLevel",
		kverr.ErrInvalid, what, level, v.Level), ctx.Err())
}
