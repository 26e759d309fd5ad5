package kvlock

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
)

// maxPending is how long a claim without a token blocks the lock at most. It outlasts a failover.
const maxPending = 10 * time.Second

// target is a lock that somebody wants, and the node through which it is reached.
type target struct {
	node  *kv.Node
	keys  keys
	ttl   time.Duration
	clock clock.Clock

	ofArchive bool
}

// options returns those of a write that takes the lock. The locks of archives may use the reserve
// of a full store, so that its backups go on. Other locks may be too many for that.
func (t target) options(opts ...kv.WriteOption) []kv.WriteOption {
	if t.ofArchive {
		return append(opts, kv.Reserved())
	}
	return opts
}

// renewAfter is how long a holder waits between renewals.
func (t target) renewAfter() time.Duration { return t.ttl / 3 }

// safeFor is how long a holder relies on a renewal. The rest of the TTL is for clocks that differ.
func (t target) safeFor() time.Duration { return t.ttl - t.ttl/10 }

// claim is one try to get a lock. Its methods are all the writes to the lock's key.
type claim struct {
	target
	id    string     // tells this claim from all others; a version would change with each renewal
	count uint64     // the lowest token that the lock's counter allows
	taken kv.Version // of the write that took the lock
	token uint64
	value []byte // of the lock's key; nil before seal
}

func newClaim(t target) *claim { return &claim{target: t, id: withTTL(rand.Text(), t.ttl)} }

// take sets the lock if it is free, and if the counter is still as in the scene. In the same write
// a waiter gives up its seat.
func (c *claim) take(ctx context.Context, sc scene, mine ticket) (err error) {
	if c.count, err = nextCount(sc.counter); err != nil {
		return err
	}
	var b kv.Batch
	b.Require(c.keys.token, sc.counter.Version)
	b.Set(c.keys.lock, pendingValue(c.id),
		c.options(kv.IfAbsent(), kv.TTL(min(c.ttl, maxPending)))...)
	sc.vacate(&b, mine)
	c.taken, err = c.node.Write(ctx, &b)
	return err
}

// seal stores the token, which only the version of take could tell, and begins the TTL. It returns
// a moment that is not after the write.
func (c *claim) seal(ctx context.Context) (since time.Duration, err error) {
	c.token = max(tokenAt(c.taken), c.count)
	c.value = heldValue(c.id, c.token, c.node.Now(), idOf(c.node))
	var b kv.Batch
	b.Set(c.keys.lock, c.value, c.options(kv.IfVersion(c.taken), kv.TTL(c.ttl))...)
	// A counter rises by one with each write, so it is behind the LSN. If it is ahead all the same,
	// as after a restore by an earlier release, it has to stay.
	if c.token > tokenAt(c.taken) {
		b.Set(c.keys.token, strconv.AppendUint(nil, c.token, 10), c.options()...)
	} else {
		b.Delete(c.keys.token)
	}
	since = c.clock.Now()
	if _, err = c.node.Write(ctx, &b); errors.Is(err, kv.ErrConflict) {
		err = ErrLost
	}
	return since, err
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
func (c *claim) remove(ctx context.Context) error { return c.removeValue(ctx, c.value) }

func (c *claim) removeValue(ctx context.Context, value []byte) error {
	var b kv.Batch
	b.RequireValue(c.keys.lock, value)
	b.Delete(c.keys.lock)
	_, err := c.node.Write(ctx, &b)
	return err
}

// retire makes the lock last until t with the value done, or fails with ErrConflict.
func (c *claim) retire(ctx context.Context, done []byte, t time.Time) error {
	err := c.node.CompareAndSet(ctx, c.keys.lock, c.value, done, kv.ExpireAt(t), kv.Reserved())
	if errors.Is(err, kv.ErrFull) { // only the same value needs no room
		err = c.node.CompareAndSet(ctx, c.keys.lock, c.value, c.value, kv.ExpireAt(t))
	}
	if errors.Is(err, kv.ErrConflict) { // an earlier try may have happened
		err = c.node.CompareAndSet(ctx, c.keys.lock, done, done, kv.ExpireAt(t))
	}
	return err
}

// withdraw undoes a claim that has failed. A seal that is still on its way fails once the pending
// value is gone, so that goes first. A take that is still on its way cannot be stopped: it blocks
// the lock for maxPending at most.
func (c *claim) withdraw(ctx context.Context) error {
	err := c.removeValue(ctx, pendingValue(c.id))
	if errors.Is(err, kv.ErrConflict) && c.value != nil {
		err = c.remove(ctx)
	}
	if errors.Is(err, kv.ErrConflict) {
		return nil
	}
	return err
}
