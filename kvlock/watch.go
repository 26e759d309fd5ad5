package kvlock

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
)

// watchPause follows a watch that has ended, and bounds the wait for its position.
const watchPause = 250 * time.Millisecond

// watcher tells when the keys of a lock may have changed. A watch can miss that, or hear it late,
// so its user also looks by itself.
type watcher struct {
	target
	gone    [numSeats + 1]chan struct{} // a seat, or theLock, may have been deleted
	changed chan struct{}               // the lock's key may hold something else
	cancel  context.CancelFunc          // nil until start
	running sync.WaitGroup
}

func newWatcher(t target) *watcher { return &watcher{target: t} }

// start begins to watch, unless that has happened. The caller must call stop.
func (w *watcher) start() {
	if w.cancel != nil {
		return
	}
	for i := range w.gone {
		w.gone[i] = make(chan struct{}, 1)
	}
	w.changed = make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.running.Go(func() { w.run(ctx) })
}

func (w *watcher) stop() {
	if w.cancel != nil {
		w.cancel()
		w.running.Wait()
	}
}

// forget drops the signals of deletions so far. Call it before a look, which will show them.
func (w *watcher) forget() {
	for _, c := range w.gone {
		select {
		case <-c:
		default:
		}
	}
}

func (w *watcher) run(ctx context.Context) {
	for again := true; again; again = wait.Sleep(ctx, watchPause) == nil {
		from, opts := w.position(ctx)
		w.signalAll() // for a change between the last look and this position
		for e, err := range w.node.Watch(ctx, w.keys.lock, from, append(opts, kv.KeysOnly())...) {
			if err != nil {
				w.signalAll()
				break
			}
			i := w.keys.index(e.Key)
			if i == theLock {
				signal(w.changed)
			}
			if i != nowhere && e.Deleted {
				signal(w.gone[i])
			}
		}
	}
}

func (w *watcher) signalAll() {
	signal(w.changed)
	for _, c := range w.gone {
		signal(c)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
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
