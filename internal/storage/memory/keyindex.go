package memory

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory/keytree"
)

// idleSeconds is how long the key index and the order of a shard are kept without a use.
const idleSeconds = 10 * 60

// lastUse is when something was last used, in Unix seconds.
type lastUse struct{ at atomic.Int64 }

// note writes only once a second, so that concurrent readers share the cache line.
func (u *lastUse) note() {
	if now := time.Now().Unix(); u.at.Load() != now {
		u.at.Store(now)
	}
}

func (u *lastUse) idle(now int64) bool { return now-u.at.Load() >= idleSeconds }

// shardSet is a set of shards.
type shardSet [cluster.NumShards]bool

func (s *shardSet) empty() bool { return *s == shardSet{} }

// keyIndex is the engine's key index, from the start of its build until it is dropped. A key is
// added or removed only under the lock of its shard.
type keyIndex struct {
	e           *Engine
	tree        *keytree.Tree
	used        lastUse
	ready       atomic.Bool  // it lacks no key; written under indexer.mu
	done, total atomic.Int64 // the progress of the build

	// indexer.mu protects these.
	lacking  shardSet      // shards with keys that the tree may lack
	stale    shardSet      // shards that may have lost keys which the tree still has
	complete chan struct{} // closed when the builder has added all keys; nil while ready
	building bool          // the builder runs
}

// indexer owns the key index and its builder.
type indexer struct {
	current atomic.Pointer[keyIndex] // written under mu
	mu      sync.Mutex               // lock it after the shards
	builder sync.WaitGroup
}

// Keys implements storage.KeyIndex.
func (e *Engine) Keys(
	ctx context.Context, r storage.Range, reverse bool, f func(key []byte) bool,
) error {
	for {
		x := e.useIndex()
		if x == nil {
			return storage.ErrClosed
		}
		if x.ready.Load() {
			e.awaitWriters()
		}
		if x.ready.Load() { // an install may have been among them
			walk(x.tree, r.From, r.To, reverse, f)
			return nil
		}
		if err := x.wait(ctx); err != nil {
			return err
		}
	}
}

// awaitWriters waits for those that hold a shard's lock now. Their entries are in the log already,
// so replicas and watches may have shown keys that the index has yet to get.
func (e *Engine) awaitWriters() {
	for i := range e.shards {
		e.shards[i].mu.RLock()
		e.shards[i].mu.RUnlock() //lint:ignore SA2001 the lock is only waited for
	}
}

func walk(t *keytree.Tree, from, to []byte, reverse bool, f func(key []byte) bool) {
	if reverse {
		t.Descend(from, to, f)
	} else {
		t.Ascend(from, to, f)
	}
}

// wait waits until the index has been complete for a moment, or the engine is closed.
func (x *keyIndex) wait(ctx context.Context) error {
	x.e.keys.mu.Lock()
	complete := x.complete
	x.e.keys.mu.Unlock()
	if complete == nil {
		return nil
	}
	select {
	case <-complete:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Index implements storage.KeyIndex.
func (e *Engine) Index() storage.IndexStatus {
	switch x := e.keys.current.Load(); {
	case x == nil:
		return storage.IndexStatus{}
	case x.ready.Load():
		return storage.IndexStatus{State: storage.IndexReady}
	default:
		done := x.done.Load()
		return storage.IndexStatus{
			State: storage.IndexBuilding, Done: done, Total: max(done, x.total.Load()),
		}
	}
}

// KeepIndex implements storage.KeyIndex.
func (e *Engine) KeepIndex() { e.useIndex() }

// useIndex returns the index, and starts its build if there is none. It returns nil if the engine
// is closed.
func (e *Engine) useIndex() *keyIndex {
	if x := e.keys.current.Load(); x != nil && !e.closed.Load() {
		x.used.note()
		return x
	}
	e.keys.mu.Lock()
	defer e.keys.mu.Unlock()
	if e.closed.Load() {
		return nil
	}
	if e.keys.current.Load() == nil {
		x := &keyIndex{e: e, tree: keytree.New(), complete: make(chan struct{})}
		for i := range x.lacking {
			x.lacking[i] = true
		}
		x.used.note()
		e.keys.current.Store(x)
		x.startBuilder()
	}
	return e.keys.current.Load()
}

// startBuilder starts the builder unless it runs. The caller holds indexer.mu, and has seen under
// it that the engine is not closed.
func (x *keyIndex) startBuilder() {
	if !x.building {
		x.building = true
		x.e.keys.builder.Go(x.build)
	}
}

// replaced notes that a shard has got another table. lost tells whether the old one had entries,
// gained whether the new one has. The caller holds the shard's lock, so nobody has read the new
// table before the index stops being ready.
func (x *keyIndex) replaced(s cluster.Shard, lost, gained bool) {
	e := x.e
	e.keys.mu.Lock()
	defer e.keys.mu.Unlock()
	if !lost && !gained || e.keys.current.Load() != x || e.closed.Load() {
		return
	}
	x.stale[s] = x.stale[s] || lost
	if gained {
		x.lacking[s] = true
		x.ready.Store(false)
		if x.complete == nil {
			x.complete = make(chan struct{})
		}
	}
	x.startBuilder()
}

// grow counts a change of the tree's size.
func (x *keyIndex) grow(n int64) {
	if n != 0 {
		x.e.cfg.indexes.Add(n)
		x.e.held.Add(n)
	}
}

// dropIdle frees the key index and the orders of shards, if they have not been used for long.
func (e *Engine) dropIdle(now int64) {
	e.dropIndexIf(func(x *keyIndex) bool { return !x.building && x.used.idle(now) })
	for i := range e.shards {
		e.shards[i].dropIdleOrder(now)
	}
}

// closeIndex waits for the builder, and frees the index. The engine is closed already.
func (e *Engine) closeIndex() {
	// Whoever takes the lock after this call sees that the engine is closed, and starts no builder.
	e.dropIndexIf(func(x *keyIndex) bool { return !x.building })
	e.keys.builder.Wait()
	e.dropIndexIf(func(*keyIndex) bool { return true })
}

// dropIndexIf frees the index if there is one and unused says so. Its builder must not run.
func (e *Engine) dropIndexIf(unused func(*keyIndex) bool) {
	e.keys.mu.Lock()
	x := e.keys.current.Load()
	if x == nil || !unused(x) {
		e.keys.mu.Unlock()
		return
	}
	e.keys.current.Store(nil)
	e.keys.mu.Unlock()
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.Lock()
		if sh.byKey == x { // otherwise the next index has come here first
			sh.byKey = nil
		}
		sh.mu.Unlock()
	}
	x.grow(-x.tree.Bytes()) // the tree stays as it is: a call of Keys may still read it
	e.squeezed.Store(0)
}
