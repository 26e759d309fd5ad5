package kv

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/trace"
)

// turns lets the Updates of one key on one node run one after the other, once they have got in each
// other's way. Otherwise each success would make all others start again. This only saves work: the
// condition on the key's version keeps Updates correct.
//
// The lock at the primary cannot replace it: each request in its queue looks at all the others. So
// only the Update that has the turn asks for that lock.
type turns struct {
	mu     sync.Mutex // no other lock is taken under it
	queues map[string]*queue
}

// queue holds the Updates of one key. It exists while it has any.
type queue struct {
	token   chan struct{} // full while one of them has its turn
	key     string
	members int       // guarded by turns.mu
	moved   time.Time // when the turn last passed on; likewise
}

const (
	// turnTimeout is how long the turn may stay with one Update before the others try out of turn.
	// So a function that hangs does not stop them.
	turnTimeout = time.Second
	// No Update begins to wait in a queue above maxCrowd.
	maxCrowd = 1 << 15
)

// turn is the place of one Update.
type turn struct {
	of    *turns
	key   []byte
	queue *queue // nil: in none
	has   bool   // it holds the token
}

// wait joins the key's queue if there is one, and waits for the turn. An Update that has lost
// against another writer begins a queue. wait returns false if the key is overloaded.
func (t *turn) wait(ctx context.Context, lost bool) bool {
	if t.has || t.queue == nil && !t.join(lost) {
		return true
	}
	found, _ := t.look()
	if found > maxCrowd && !lost {
		return false
	}
	defer trace.Begin(ctx).End(trace.Lock)
	began := time.Now()
	var early <-chan time.Time
	if end, ok := ctx.Deadline(); ok {
		early = time.After(admit.LeavesAt(began, end).Sub(began))
	}
	// A goroutine that leaves the select loses its place in the line. So a timer's function finds
	// out whether the turn is stuck.
	over, stop := t.watch()
	defer stop()
	for {
		select {
		case t.queue.token <- struct{}{}:
			t.has = true
		case <-early:
			if members, moved := t.look(); moved.After(began) && !admit.Drains(members, found) {
				return false
			}
			continue
		case <-over:
		case <-ctx.Done():
		}
		return true
	}
}

// watch returns a channel that is closed when the turn has not passed on for turnTimeout.
func (t *turn) watch() (over <-chan struct{}, stop func()) {
	stuck, q, mu := make(chan struct{}), t.queue, &t.of.mu
	var timer *time.Timer // nil after stop
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(turnTimeout, func() {
		mu.Lock()
		defer mu.Unlock()
		if left := turnTimeout - time.Since(q.moved); left <= 0 {
			close(stuck)
		} else if timer != nil {
			timer.Reset(left)
		}
	})
	return stuck, func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}

func (t *turn) look() (members int, moved time.Time) {
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	return t.queue.members, t.queue.moved
}

func (t *turn) join(begin bool) bool {
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	if t.queue = t.of.queues[string(t.key)]; t.queue == nil {
		if !begin {
			return false
		}
		if t.of.queues == nil {
			t.of.queues = map[string]*queue{}
		}
		t.queue = &queue{key: string(t.key), token: make(chan struct{}, 1)}
		t.of.queues[t.queue.key] = t.queue
	}
	t.queue.members++
	return true
}

// leave gives the turn to the next Update.
func (t *turn) leave() {
	if t.queue == nil {
		return
	}
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	if t.has {
		<-t.queue.token
		t.queue.moved = time.Now()
	}
	if t.queue.members--; t.queue.members == 0 {
		delete(t.of.queues, t.queue.key)
	}
}
