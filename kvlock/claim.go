package kvlock

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/groupid"
)

// target is a lock that somebody wants, and the node through which it is reached.
type target struct {
	node  *kv.Node
	keys  keys
	ttl   time.Duration
	clock clock.Clock
}

// renewAfter is how long a holder waits between renewals.
func (t target) renewAfter() time.Duration { return t.ttl / 3 }

// safeFor is how long a holder relies on a renewal. The rest of the TTL is for clocks that differ.
func (t target) safeFor() time.Duration { return t.ttl - t.ttl/10 }

// claim is one try to get a lock. Its methods are all the writes of this package.
type claim struct {
	target
	value   []byte // tells this claim from all others; a version would change with each renewal
	token   uint64
	counter kv.Version // of the token's key, before this claim
	taken   kv.Version // of the write that took the lock
}

// take draws the next token and sets the lock, both or neither. It returns a moment that is not
// after the write.
func (c *claim) take(ctx context.Context) (since time.Duration, err error) {
	c.value = newValue(c.node.Status().ID)
	c.taken, err = c.node.Update(ctx, c.keys.token, func(old kv.Item, b *kv.Batch) error {
		token, err := nextToken(old)
		if err != nil {
			return fmt.Errorf("%w: %q holds %.32q", err, c.keys.token, old.Value)
		}
		since, c.token, c.counter = c.clock.Now(), token, old.Version
		b.Set(c.keys.token, strconv.AppendUint(nil, token, 10))
		b.Set(c.keys.lock, c.value, kv.IfAbsent(), kv.TTL(c.ttl))
		return nil
	})
	return since, err
}

func nextToken(old kv.Item) (uint64, error) {
	if !old.Exists() {
		return 1, nil
	}
	last, err := strconv.ParseUint(string(old.Value), 10, 64)
	switch {
	case err != nil:
		return 0, kv.ErrNotInteger
	case last == math.MaxUint64:
		return 0, kv.ErrOverflow
	}
	return last + 1, nil
}

// outrank raises a token that was drawn from a restored counter. The counter has lost the tokens
// that were issued after the backup. But no lock is taken each microsecond, so those are all below
// the time of the restore in microseconds. This costs one write for each lock and restore.
func (c *claim) outrank(ctx context.Context) error {
	floor := 1000 * uint64(groupid.RestoredAt(c.taken.Group()))
	if c.token >= floor {
		return nil
	}
	c.token = floor
	var b kv.Batch
	b.RequireValue(c.keys.lock, c.value)
	b.Set(c.keys.token, strconv.AppendUint(nil, floor, 10))
	_, err := c.node.Write(ctx, &b)
	if errors.Is(err, kv.ErrConflict) {
		return ErrLost
	}
	return err
}

// renew begins the TTL anew, or fails with ErrConflict. It may be repeated, and may arrive late.
func (c *claim) renew(ctx context.Context) error {
	return c.node.CompareAndSet(ctx, c.keys.lock, c.value, c.value, kv.TTL(c.ttl))
}

// freshen renews a claim that took long to be confirmed, as in a failover. Otherwise the caller
// could get a lock that has expired already.
func (c *claim) freshen(ctx context.Context, since time.Duration) (time.Duration, error) {
	now := c.clock.Now()
	if now-since < c.renewAfter() {
		return since, nil
	}
	err := c.renew(ctx)
	if errors.Is(err, kv.ErrConflict) || err == nil && c.clock.Now()-now >= c.safeFor() {
		return 0, ErrLost
	}
	return now, err
}

// remove frees the lock if this claim has it, and fails with ErrConflict otherwise.
func (c *claim) remove(ctx context.Context) error {
	var b kv.Batch
	b.RequireValue(c.keys.lock, c.value)
	b.Delete(c.keys.lock)
	_, err := c.node.Write(ctx, &b)
	return err
}

// retire makes the lock last until t without its holder, or fails with ErrConflict.
func (c *claim) retire(ctx context.Context, t time.Time) error {
	done := retired(c.value)
	err := c.node.CompareAndSet(ctx, c.keys.lock, c.value, done, kv.ExpireAt(t))
	if errors.Is(err, kv.ErrConflict) { // an earlier try may have happened
		err = c.node.CompareAndSet(ctx, c.keys.lock, done, done, kv.ExpireAt(t))
	}
	return err
}

// withdraw undoes a take of unknown outcome. After nil the claim does not have the lock, and never
// will.
func (c *claim) withdraw(ctx context.Context) error {
	if err := c.remove(ctx); !errors.Is(err, kv.ErrConflict) {
		return err
	}
	// The take may still be on its way. It depends on the version of the counter, so it fails once
	// its token is used up.
	token := strconv.AppendUint(nil, c.token, 10)
	err := c.node.Set(ctx, c.keys.token, token, kv.IfVersion(c.counter))
	if !errors.Is(err, kv.ErrConflict) {
		return err
	}
	// Somebody has moved the counter. That may have been the take, just now.
	if err := c.remove(ctx); !errors.Is(err, kv.ErrConflict) {
		return err
	}
	return nil
}
