package kvlock

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/hessonite/kv/internal/hook"
)

// lines are the lines of one node, by the key of their lock.
type lines struct {
	mu  sync.Mutex // no other lock is taken under it
	all map[string]*line
}

// line holds the calls of Acquire for one lock on one node, in the order of their arrival. Only the
// one at the front talks to the store, so the others cost nothing. It exists while it has a member.
type line struct {
	of      *lines
	key     string
	front   *semaphore.Weighted // it serves its waiters in order
	watcher *watcher
	members int   // guarded by lines.mu
	first   int64 // the highest arrival in a seat at the first look, 0 before that; likewise
	latest  int64 // the highest arrival that was given out or seen in a seat; likewise
}

// join adds a member to the node's line for the lock. The caller must call leave.
func join(t target) *line {
	ls, key := hook.Attached[lines](t.node), string(t.keys.lock)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.all[key]
	if l == nil {
		if ls.all == nil {
			ls.all = map[string]*line{}
		}
		l = &line{of: ls, key: key, front: semaphore.NewWeighted(1), watcher: newWatcher(t)}
		ls.all[key] = l
	}
	l.members++
	return l
}

func (l *line) leave() {
	l.of.mu.Lock()
	l.members--
	last := l.members == 0
	if last {
		delete(l.of.all, l.key)
	}
	l.of.mu.Unlock()
	if last {
		l.watcher.stop()
	}
}

// note records an arrival that a seat shows.
func (l *line) note(arrival int64) {
	l.of.mu.Lock()
	defer l.of.mu.Unlock()
	l.first, l.latest = cmp.Or(l.first, arrival), max(l.latest, arrival)
}

// arrive returns the arrival of a waiter that came at that time. It is later than all that the line
// knows of, so a clock that is behind lets nobody jump the queue. It is 0 while the line has not
// looked at the store: call arrivedEarly after note.
func (l *line) arrive(at time.Time) int64 {
	l.of.mu.Lock()
	defer l.of.mu.Unlock()
	if l.latest == 0 {
		return 0
	}
	l.latest = max(l.latest+1, at.UnixMicro())
	return l.latest
}

// arrivedEarly is arrive for a waiter that came before the first look. It goes behind those that
// had a seat then, but not behind all that have come since.
func (l *line) arrivedEarly(at time.Time) int64 {
	l.of.mu.Lock()
	defer l.of.mu.Unlock()
	arrival := max(l.first+1, at.UnixMicro())
	l.latest = max(l.latest, arrival)
	return arrival
}

// await waits until the caller is at the front. After nil it must call pass.
func (l *line) await(ctx context.Context) error { return l.front.Acquire(ctx, 1) }

// pass lets the next member come to the front.
func (l *line) pass() { l.front.Release(1) }
