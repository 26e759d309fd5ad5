package kvlock

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/wait"
)

// followLook is how often Follow looks by itself, in case its watch is cut off.
const followLook = 5 * time.Second

// Info says who has a lock. The zero value means nobody.
type Info struct {
	Held bool
	// Node is the ID of the node through which the lock was acquired, and Since the cluster's time
	// at that moment. Both are zero for a holder of v0.2.
	Node  string
	Since time.Time
	// Token is the holder's Lock.Token. For a holder of v0.2 it is the lock's counter.
	Token uint64
}

// idOf returns the ID of a node. Status would cost more than an acquisition, and may wait.
func idOf(n *kv.Node) string { return string(hook.NodeOf(n).ID()) }

// Holder returns who has the lock with that name, or an error that matches kv.ErrNotFound if nobody
// does. After ReleaseAt, the holder is reported until the lock is free. The answer may be outdated
// when it arrives: to protect data, use Guard or Token.
func Holder(ctx context.Context, n *kv.Node, name string) (Info, error) {
	k, err := locate(n, name)
	if err != nil {
		return Info{}, err
	}
	info, err := holder(ctx, n, k)
	if err == nil && !info.Held {
		err = kv.ErrNotFound
	}
	if err != nil {
		return Info{}, fmt.Errorf("holder of %q: %w", name, err)
	}
	return info, nil
}

func holder(ctx context.Context, n *kv.Node, k keys) (Info, error) {
	items, err := n.GetMany(ctx, [][]byte{k.lock, k.token}, kv.Linearizable())
	if err != nil {
		return Info{}, err
	}
	return describe(items[0].Value, items[1].Value), nil
}

// Follow yields who has the lock with that name: at once, and then after each change. It yields the
// zero Info while nobody has it. It may leave out a holder that came and went quickly.
//
// Follow waits through failovers and outages, and says nothing meanwhile. It ends when ctx does, or
// when the node is closed. The error is the last thing that it yields.
func Follow(ctx context.Context, n *kv.Node, name string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		k, err := locate(n, name)
		if err != nil {
			yield(Info{}, err)
			return
		}
		w := newWatcher(target{node: n, keys: k})
		w.start()
		defer w.stop()
		var last *Info
		for {
			now, err := holder(ctx, n, k)
			pause := followLook
			switch {
			case final(err):
				yield(Info{}, fmt.Errorf("follow %q: %w", name, err))
				return
			case err != nil:
				pause = retryPause
			case last == nil || *last != now:
				last = &now
				if !yield(now, nil) {
					return
				}
			}
			if wait.SleepOrWake(ctx, pause, w.changed) != nil {
				yield(Info{}, fmt.Errorf("follow %q: %w", name, ctx.Err()))
				return
			}
		}
	}
}
