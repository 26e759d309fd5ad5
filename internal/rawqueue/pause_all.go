package rawqueue

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// AllPaused is the key that pauses all queues, also those that do not exist yet. It keeps a copy of
// production's data from running production's jobs. It belongs to no queue.
//
// The key is only written before any consumer has started. So a consumer reads it when it starts,
// and no job pays for it.
const AllPaused = Root + "*paused"

// PauseAll stores AllPaused.
func PauseAll(ctx context.Context, n *kv.Node) error {
	return n.Set(ctx, []byte(AllPaused), nil, reserve...)
}

// PendingPause is set while a host has yet to store AllPaused, for which its store must serve.
type PendingPause struct{ atomic.Bool }

// PendingPauseOf returns the PendingPause of a node.
func PendingPauseOf(n *kv.Node) *PendingPause { return hook.Attached[PendingPause](n) }

// AreAllPaused reports whether a consumer on a node must wait.
func AreAllPaused(ctx context.Context, n *kv.Node) (bool, error) {
	if PendingPauseOf(n).Load() {
		return true, nil
	}
	_, err := n.Get(ctx, []byte(AllPaused), kv.Linearizable())
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
