package kvlock

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
)

const (
	// A waiter looks at the lock by itself while its watch may miss a release, or hear it late.
	minLook = 10 * time.Millisecond
	maxLook = time.Second
	// checkWatch is how often a watch tells whether it is cut off.
	checkWatch = 5 * time.Second
	// watchPause follows a watch that has ended, and bounds the wait for its position.
	watchPause = maxLook / 4
)

// nextLook returns how long to wait for a lock that expires at that time. A look makes the primary
// delete it then, without a wait for the next sweep. If the time has passed, the clock of this
// machine is ahead, and the waits grow again.
//
// A waiter that has lost a race does not know the time. It must not rely on its watch alone, which
// says nothing if a failover drops the winner's write before the watch has seen it.
func nextLook(expires time.Time, watched bool) time.Duration {
	d := max(time.Until(expires).Abs(), minLook)
	if watched && !expires.IsZero() {
		return d
	}
	return min(d, maxLook)
}

// watch signals whenever the lock may have become free, until ctx ends. watched is set while no
// release can go unnoticed. A change of that is signalled too.
func (t target) watch(ctx context.Context, wake chan<- struct{}, watched *atomic.Bool) {
	signal := func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	for again := true; again; again = wait.Sleep(ctx, watchPause) == nil {
		from, opts := t.position(ctx)
		watched.Store(from != kv.Now) // else only the first event shows that the watch has begun
		signal()                      // for a release between the last look and this position
		opts = append(opts, kv.Progress(checkWatch))
		for e, err := range t.node.Watch(ctx, t.keys.lock, from, opts...) {
			sound := err == nil && !e.CutOff
			if watched.Swap(sound) != sound || err != nil || e.Deleted {
				signal()
			}
		}
	}
}

// position returns where a watch of the lock begins, and its options. A member of the lock's group
// reads its own log, which costs the primary nothing.
func (t target) position(ctx context.Context) (kv.Position, []kv.WatchOption) {
	var opts []kv.WatchOption
	g, ok := t.node.View().Owner(cluster.KeySlot(t.keys.lock))
	if !ok || g.ID != t.node.Status().Group {
		opts = append(opts, kv.AllGroups())
	}
	ctx, cancel := context.WithTimeout(ctx, watchPause)
	defer cancel()
	from, err := t.node.Position(ctx, opts...)
	if err != nil {
		return kv.Now, opts // the group that does not answer may be another one
	}
	return from, opts
}
