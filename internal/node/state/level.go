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
func (n *Shared) HasLevel() bool { return n.isAtLevel(CallsLevel) }

func (n *Shared) isAtLevel(level uint32) bool {
	return n.Routes.Load().Level >= level || n.cfg.Coordinator.View().Level >= level
}

// NeedLevel returns ErrInvalid unless the cluster is at CallsLevel. what names the call or option.
// A new cluster raises its level by itself just after its founding, and a node that has just started
// may have no view yet. So NeedLevel waits for as long as a request waits for a primary.
func (n *Shared) NeedLevel(ctx context.Context, what string) error {
	return n.NeedLevelOf(ctx, CallsLevel, what)
}

// NeedLevelOf is NeedLevel for any level.
func (n *Shared) NeedLevelOf(ctx context.Context, level uint32, what string) error {
	if n.isAtLevel(level) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, n.RequestTimeout(false))
	defer cancel()
	err := n.Wait(waiting, func(*Snapshot) bool { return n.isAtLevel(level) })
	v := n.cfg.Coordinator.View()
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
