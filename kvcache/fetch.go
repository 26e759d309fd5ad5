package kvcache

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/wait"
)

// Who waits for another node's load looks again after a pause, which doubles between these two.
const minLook, maxLook = time.Millisecond, 100 * time.Millisecond

// fetch reads the key until it holds a result, or until this flight has to load.
func (c *Cache[V]) fetch(f *flight[V]) result[V] {
	token := rand.Uint64() | 1
	claims := 0
	pause := time.Duration(0)
	var other awaited
	for {
		e, err := c.lookup(f.key, f.patience)
		switch {
		case errors.Is(err, kv.ErrTooLarge):
			return c.failed(err)
		case err != nil:
			return c.loadWithoutStore(f)
		case e.token == token: // the answer to the claim was lost
			return c.loadClaimed(f, e)
		}
		grace, claimed := time.Duration(0), e.isClaimed(c.n.Now())
		if claimed {
			grace = c.o.StaleWhileRevalidate
		}
		if r, ok := c.decode(e, grace); ok {
			return r
		}
		switch {
		case c.isSilent(f.key, writes):
			return c.orOld(f, c.loadWithoutStore(f))
		case claimed && other.isWorthIt(e.version, c.o.LoadTimeout):
			if pause = wait.Double(pause, minLook, maxLook); !c.rest(f, pause) {
				return c.failed(context.Canceled)
			}
			continue
		case claimed || claims == maxTries:
			return c.orOld(f, c.loadOutOfTurn(f))
		}
		claims++
		switch mine, err := c.claim(f.key, e, token); {
		case err == nil:
			return c.loadClaimed(f, mine)
		case errors.Is(err, kv.ErrUnconfirmed):
			f.patience = c.o.storeTimeout() // a claim that nobody knows of would hold up all nodes
		case !errors.Is(err, kv.ErrConflict):
			return c.orOld(f, c.loadWithoutStore(f))
		}
	}
}

// awaited is the claim of another flight that this one waits for. A flight waits for one load only.
// If loads store nothing, the node that is nearest to the primary would win every claim.
type awaited struct {
	claim kv.Version
	since clock.Stopwatch
}

// isWorthIt reports whether to wait, or to go on waiting, for a claim.
func (a *awaited) isWorthIt(claim kv.Version, loadTimeout time.Duration) bool {
	if a.claim.IsZero() {
		a.claim, a.since = claim, clock.Start()
	}
	return a.claim == claim && a.since.Elapsed() <= loadTimeout+maxLook
}

// decode returns the result in an entry, if it has one that is at most grace beyond its TTL.
func (c *Cache[V]) decode(e entry, grace time.Duration) (r result[V], ok bool) {
	now := c.n.Now()
	fresh := e.expires.Sub(now)
	if e.freshUntil != 0 {
		fresh = e.left(0, now)
		if e.left(grace, now) == 0 {
			return r, false
		}
	}
	r.version, r.good = e.version, e.asked+c.o.MaxStale
	r.keep = e.asked + max(0, min(c.o.MaxStale, fresh))
	switch e.tag {
	case tagMissing:
		r.err, ok = kv.ErrNotFound, true
	case tagValue, tagShaped, tagRefresh:
		r.value, ok = c.codec.decode(e)
	}
	return r, ok
}

// loadClaimed loads under a claim. If the old value may be served, it does not wait for the load.
// The flight ends then, so that each later Get asks the store whether that value is still there.
func (c *Cache[V]) loadClaimed(f *flight[V], claim entry) result[V] {
	if old, ok := c.decode(claim, c.o.StaleWhileRevalidate); ok {
		c.running.Go(func() { c.fill(f, claim) })
		return old
	}
	return c.orOld(f, c.fill(f, claim))
}

// fill loads, and puts the outcome in the place of the claim.
func (c *Cache[V]) fill(f *flight[V], claim entry) result[V] {
	began := c.now()
	r, l := c.load(f)
	if l.ttl == 0 {
		c.release(f.key, claim, r.isFailure())
		return r
	}
	asked := c.now()
	switch v, err := c.replace(f.key, claim.version, c.entryOf(l)); {
	case err == nil:
		r.version = v
		r.good = asked + c.o.MaxStale
		r.keep = asked + min(c.o.MaxStale, l.ttl)
	case errors.Is(err, kv.ErrConflict):
		r.good = began
	default:
		c.running.Go(func() { c.release(f.key, claim, false) }) // the callers have waited enough
	}
	return r
}

// loadWithoutStore loads for this process. Without a claim it must store nothing, because it cannot
// tell whether the key is deleted meanwhile.
func (c *Cache[V]) loadWithoutStore(f *flight[V]) result[V] {
	began := c.now()
	r, l := c.load(f)
	r.keep = began + min(c.o.MaxStale, l.ttl)
	return r
}

// loadOutOfTurn loads beside another node. The key may be changing all the time, so the value is
// only for those who have asked before the load.
func (c *Cache[V]) loadOutOfTurn(f *flight[V]) result[V] {
	began := c.now()
	r, _ := c.load(f)
	if !r.isFailure() {
		r.good = began
	}
	return r
}

// orOld replaces a failure by the old value, if StaleIfError allows that. It reads the key again,
// because a Delete may have come during the load.
func (c *Cache[V]) orOld(f *flight[V], r result[V]) result[V] {
	if c.o.StaleIfError == 0 || !r.isFailure() {
		return r
	}
	if e, err := c.lookup(f.key, f.patience); err == nil {
		if old, ok := c.decode(e, c.o.StaleIfError); ok {
			return old
		}
	}
	return r
}
