//go:build heavy

package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvlock"
)

// Three clients contend for one lock. They write guarded batches without a look at its context,
// and also with the lock that they had before, as a process does that was stopped for long. Each
// batch sets a key of its own, so the store shows in the end which were applied, and in what order.

const (
	lockName = "{account}lock" // in the main slots
	lockTTL  = time.Second
)

// locks is what the contenders have seen.
type locks struct {
	mu    sync.Mutex
	all   []*kvlock.Lock
	top   uint64 // the highest token so far
	over  uint64 // locks up to this token are known to be released, or to have a successor
	lost  int    // of all, before they were released
	kept  []kept
	deeds []*deed
}

// kept is a lock that ReleaseAt has left taken.
type kept struct {
	token uint64
	until time.Time
}

// deed is a guarded batch.
type deed struct {
	key     []byte
	token   uint64
	late    bool // the lock was over before the batch was sent
	outcome outcome
	version kv.Version // at rest
}

func (w *trial) startContenders() {
	for i := range uint64(3) {
		w.client(240+i, 300*time.Millisecond, atLevel(w.contender()))
	}
}

func (w *trial) contender() clientStep {
	var former *kvlock.Lock
	return func(ctx context.Context, r *rand.Rand, n *kv.Node) {
		if former != nil && r.IntN(2) == 0 {
			w.writeGuarded(r, former)
		}
		l := w.acquire(ctx, r, n)
		if l == nil {
			return
		}
		for range 1 + r.IntN(3) {
			if !w.ending.Load() {
				time.Sleep(between(r, 0, pick(r, lockTTL/10, lockTTL)))
				w.writeGuarded(r, l)
			}
		}
		w.release(r, l)
		former = l
	}
}

// acquire tries to get the lock, and compares it with all earlier ones.
func (w *trial) acquire(ctx context.Context, r *rand.Rand, n *kv.Node) *kvlock.Lock {
	s := &w.locks
	s.mu.Lock()
	before := s.top
	s.mu.Unlock()
	ctx, cancel := patient(ctx, r) // so that there is a queue
	defer cancel()
	l, err := pick(r, kvlock.Acquire, kvlock.TryAcquire)(ctx, n, lockName, lockTTL)
	if err != nil {
		return nil
	}
	w.trace.add("lock %d is acquired", l.Token())
	if w.plan.lossy {
		return l
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.Token() <= before {
		w.fail("a lock has token %d, after one with %d", l.Token(), before)
	}
	for _, other := range s.all {
		if other.Token() == l.Token() {
			w.fail("two locks have token %d", l.Token())
		}
		if !w.plan.jumps && other.Context().Err() == nil && l.Context().Err() == nil {
			w.fail("lock %d is acquired while the context of lock %d lasts", l.Token(), other.Token())
		}
	}
	for _, k := range s.kept {
		if !w.plan.jumps && k.token < l.Token() && time.Until(k.until) > lockTTL/10 {
			w.fail("lock %d is acquired while lock %d is kept", l.Token(), k.token)
		}
	}
	s.all, s.top, s.over = append(s.all, l), max(s.top, l.Token()), max(s.over, l.Token()-1)
	return l
}

func (w *trial) release(r *rand.Rand, l *kvlock.Lock) {
	until := time.Now().Add(between(r, 0, 3*lockTTL) - 2*lockTTL) // mostly in the past
	keeps := until.After(time.Now())
	err := l.ReleaseAt(context.Background(), until)
	cause := context.Cause(l.Context())
	w.trace.add("lock %d is released (%v): %v", l.Token(), cause, err)
	s := &w.locks
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case w.plan.lossy:
	case errors.Is(cause, kvlock.ErrLost):
		s.lost++
	case keeps && w.plan.hosted && w.fleet.HasFilled():
		// In a full store ReleaseAt only moves the expiry, and the guard holds until then.
	case err == nil:
		s.kept = append(s.kept, kept{l.Token(), until})
		s.over = max(s.over, l.Token())
	}
}

// writeGuarded writes through any node, which may work while the lock's own node is cut off.
func (w *trial) writeGuarded(r *rand.Rand, l *kvlock.Lock) {
	n, s := w.someone(r), &w.locks
	if n == nil {
		return
	}
	s.mu.Lock()
	key := mainKey("deed"+lockName, len(s.deeds))
	d := &deed{key: key, token: l.Token(), late: l.Token() <= s.over}
	s.deeds = append(s.deeds, d)
	s.mu.Unlock()
	var b kv.Batch
	l.Guard(&b)
	b.Set(d.key, []byte("done"))
	ctx, cancel := context.WithTimeout(context.Background(), between(r, time.Millisecond, lockTTL))
	defer cancel()
	_, err := n.Write(ctx, &b)
	d.outcome = outcomeOf(err)
	w.trace.add("%s under lock %d: %v", d.key, d.token, err)
	if d.outcome == conflict && l.Context().Err() == nil && !w.plan.jumps && !w.plan.lossy {
		w.fail("the guard of lock %d refuses a batch while its context lasts", d.token)
	}
}

// finishLocking checks which guarded batches were applied, and their order.
func (w *trial) finishLocking() {
	if w.plan.lossy {
		return
	}
	ctx := within(w.t, time.Minute)
	w.locksLeaveNothing(ctx)
	var applied []*deed
	for _, d := range w.locks.deeds {
		d.version = w.atRest(ctx, d.key).Version
		switch there := !d.version.IsZero(); {
		case there && d.late:
			w.fail("%s was applied after its lock %d was lost", d.key, d.token)
		case d.outcome != unknown && there != (d.outcome == done):
			w.fail("%s is there: %v, but its writer was told otherwise", d.key, there)
		case there:
			applied = append(applied, d)
		}
	}
	slices.SortFunc(applied, func(a, b *deed) int {
		return cmp.Compare(a.version.LSN(), b.version.LSN())
	})
	for i := 1; i < len(applied); i++ {
		if a, b := applied[i-1], applied[i]; b.token < a.token {
			w.fail("%s of lock %d was applied after %s of lock %d", b.key, b.token, a.key, a.token)
		}
	}
}

// locksLeaveNothing checks that whatever is left of the lock and its waiters will expire.
func (w *trial) locksLeaveNothing(ctx context.Context) {
	stem := "kvlock:{account}" + lockName
	keys := []string{stem + ":token", stem + ":lock"}
	for i := range 32 {
		keys = append(keys, fmt.Sprint(stem, ":lock#", i))
	}
	for _, key := range keys {
		if it := w.atRest(ctx, []byte(key)); it.Exists() && it.ExpiresAt.IsZero() {
			w.fail("%s stays for good", key)
		}
	}
}
