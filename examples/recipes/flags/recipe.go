package main

import (
	"context"
	"maps"
	"sync/atomic"

	"github.com/hessonite/kv"
)

const prefix = "flag/"

// Set turns a flag on or off for all processes. A flag is on while its key exists.
func Set(ctx context.Context, n *kv.Node, name string, on bool) error {
	if on {
		return n.Set(ctx, []byte(prefix+name), nil, kv.Once(n.NewRequestID()))
	}
	return n.Delete(ctx, []byte(prefix+name), kv.Once(n.NewRequestID()))
}

// Flags is this process's copy of the flags. All are off until it is Ready.
type Flags struct {
	on atomic.Pointer[map[string]bool]
}

func (f *Flags) Ready() bool         { return f.on.Load() != nil }
func (f *Flags) On(name string) bool { return f.Ready() && (*f.on.Load())[name] }

// Follow keeps the copy up to date, until ctx ends or the node is closed.
func (f *Flags) Follow(ctx context.Context, n *kv.Node) error {
	next, whole := map[string]bool{}, false
	for e, err := range n.Follow(ctx, []byte(prefix)) {
		switch {
		case err != nil:
			return err
		case e.Reset: // readers keep the old copy until the new one is whole
			next, whole = map[string]bool{}, false
		case e.Complete:
			whole = true
		case e.Deleted:
			delete(next, string(e.Key[len(prefix):]))
		default:
			next[string(e.Key[len(prefix):])] = true
		}
		if whole {
			f.on.Store(new(maps.Clone(next)))
		}
	}
	return nil
}
