package kvlock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// maxNap bounds each wait of a holder. Timers stand still while the machine is suspended, so only a
// look at the clock shows how much time has passed.
const maxNap = time.Second

// Lock is a lock that was acquired. It is renewed each third of its TTL, until it is released or
// lost, or its node is closed. Its methods are safe for concurrent use.
type Lock struct {
	claim   *claim
	ctx     context.Context
	end     context.CancelCauseFunc
	since   atomic.Int64 // a reading of the clock from before the last good renewal
	gone    atomic.Bool  // the store is known not to have this lock any more
	kept    atomic.Bool  // ReleaseAt has succeeded
	keepers sync.WaitGroup
}

// hold keeps the lock that a claim has taken.
func hold(ctx context.Context, c *claim, since time.Duration) *Lock {
	l := &Lock{claim: c}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	l.since.Store(int64(since))
	stopObserving := c.node.Observe(func(t replica.Transition) {
		if t.To.State == replica.Closed {
			l.end(ErrLost)
		}
	})
	l.keepers.Go(l.keepRenewing)
	// A goroutine of its own, so that a renewal that hangs cannot delay the end.
	l.keepers.Go(func() {
		defer stopObserving()
		if l.awaitAge(c.safeFor()) {
			l.end(ErrLost)
		}
	})
	return l
}

func (l *Lock) keepRenewing() {
	for l.awaitAge(l.claim.renewAfter()) {
		since := l.claim.clock.Now()
		if retry(l.ctx, l.claim.renew) != nil {
			l.end(ErrLost)
			return
		}
		l.since.Store(int64(since))
	}
}

// awaitAge waits until the last good renewal is that old. It returns false if the lock ends first.
func (l *Lock) awaitAge(age time.Duration) bool {
	for l.ctx.Err() == nil {
		since := time.Duration(l.since.Load())
		left := age - (l.claim.clock.Now() - since)
		if left <= 0 {
			return true
		}
		_ = wait.Sleep(l.ctx, min(left, maxNap))
	}
	return false
}

func (l *Lock) lost() bool { return errors.Is(context.Cause(l.ctx), ErrLost) }

// Context returns a context that ends when the lock is released or may be lost. context.Cause is
// ErrLost if it may be lost, and context.Canceled after Release. The context has the values of the
// one that the lock was acquired with. That it ends in time depends on clocks: see the package's
// documentation.
func (l *Lock) Context() context.Context { return l.ctx }

// Token returns a fencing token: a number that is higher than that of every earlier holder, by any
// amount. It needs 64 bits. Pass it to whatever the lock protects outside the store, and let that
// refuse lower ones than it has seen.
func (l *Lock) Token() uint64 { return l.claim.token }

// Guard adds a condition to b: the batch is applied only while the lock is held, and fails with
// kv.ErrConflict otherwise. It may be written through any node. Give its keys the {tag} of the
// lock's name: "{jobs}next" for a lock named "jobs" or "{jobs}leader".
func (l *Lock) Guard(b *kv.Batch) { b.RequireValue(l.claim.keys.lock, l.claim.value) }

// GuardTx is Guard for a transaction, whose keys may be anywhere: it commits only while the lock is
// held, and fails with kv.ErrConflict otherwise. The next holder gets the lock only when all its
// writes show, and Release waits for that too.
//
// If a group goes down before it has applied its part of the transaction, the lock therefore cannot
// pass on until that group is back.
func (l *Lock) GuardTx(tx *kv.Tx) { tx.Guard(l.claim.keys.lock, l.claim.value) }

// Release ends the lock's context and its renewals, then frees the lock for others. It returns nil
// also if the lock was lost, and may be called again. Call it before the node is closed.
//
// Release tries until ctx ends, for one TTL at most. It tries for a second even if ctx ends sooner,
// so that it can be deferred. After an error the lock expires by itself.
func (l *Lock) Release(ctx context.Context) error {
	l.end(nil)
	l.keepers.Wait()
	if l.gone.Load() {
		return nil
	}
	// A lock that counts as lost may still be in the store, so that one is worth a short try too.
	err := l.free(context.WithoutCancel(ctx), cleanUpFor)
	if err == nil || l.lost() {
		return nil
	}
	if rest := l.claim.ttl - cleanUpFor; rest > 0 && ctx.Err() == nil && l.free(ctx, rest) == nil {
		return nil
	}
	return fmt.Errorf("release %q: %w", l.claim.keys.lock, err)
}

// ReleaseAt ends the lock's context, its renewals and its guard now, but leaves the lock taken
// until t, also if this process ends. So a job that many hosts start at about the same time runs
// once, however short it is. Derive t from kv.Node.Now. With a time in the past it is Release.
//
// It fails with ErrLost if the lock was lost or released before. It tries as long as Release does.
// After another error the lock expires at t, or after its TTL. After nil, further calls of Release
// and ReleaseAt do nothing.
//
// In a store that is full even for kv.Reserved, it only moves the lock's expiry. The guard then
// holds until t, and a late renewal or a waiter may set the expiry back to the TTL.
func (l *Lock) ReleaseAt(ctx context.Context, t time.Time) error {
	keep := t.Sub(l.claim.node.Now())
	if keep <= 0 {
		return l.Release(ctx)
	}
	l.end(nil)
	l.keepers.Wait()
	if l.kept.Load() {
		return nil
	}
	done := retired(l.claim.value, keep)
	retire := func(ctx context.Context) error { return l.claim.retire(ctx, done, t) }
	err := retryFor(context.WithoutCancel(ctx), cleanUpFor, retire)
	if err != nil && !final(err) && ctx.Err() == nil {
		err = retryFor(ctx, l.claim.ttl-cleanUpFor, retire)
	}
	if errors.Is(err, kv.ErrConflict) {
		err = ErrLost
	}
	if err != nil {
		return fmt.Errorf("release %q: %w", l.claim.keys.lock, err)
	}
	l.kept.Store(true)
	l.gone.Store(true)
	return nil
}

// free tries for so long to get this lock out of the store.
func (l *Lock) free(ctx context.Context, limit time.Duration) error {
	if err := retryFor(ctx, limit, l.claim.remove); err != nil && !errors.Is(err, kv.ErrConflict) {
		return err
	}
	l.gone.Store(true)
	return nil
}
