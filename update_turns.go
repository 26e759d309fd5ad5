package kv

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/trace"
)

// turns lets the Updates of one key on one node run one after the other, once they have got in each
// other's way. Otherwise each success would make all others start again. This only saves work: the
// condition on the key's version keeps Updates correct.
//
// The lock at the primary cannot replace it. It needs feature level 5, and each request in its
// queue looks at all the others. So only the Update that has the turn asks for that lock.
type turns struct {
	mu     sync.Mutex // no other lock is taken under it
	queues map[string]*queue
}

// queue holds the Updates of one key. It exists while it has any.
type queue struct {
	token   chan struct{} // full while one of them has its turn
	key     string
	members int // guarded by turns.mu
}

// turnTimeout is how long an Update waits before it tries out of turn. So a function that hangs
// does not stop the others.
const turnTimeout = time.Second

// turn is the place of one Update.
type turn struct {
	of    *turns
	key   []byte
	queue *queue // nil: in none
	has   bool   // it holds the token
}

// wait joins the key's queue if there is one, and waits for the turn. An Update that has lost against
// another writer begins a queue.
func (t *turn) wait(ctx context.Context, lost bool) {
	if t.has || t.queue == nil && !t.join(lost) {
		return
	}
	defer trace.Begin(ctx).End(trace.Lock)
	timer := time.NewTimer(turnTimeout)
	defer timer.Stop()
	select {
	case t.queue.token <- struct{}{}:
		t.has = true
	case <-timer.C:
	case <-ctx.Done():
	}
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
	if t.has {
		<-t.queue.token
	}
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	if t.queue.members--; t.queue.members == 0 {
		delete(t.of.queues, t.queue.key)
	}
}
