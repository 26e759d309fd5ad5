//go:build heavy

package kvlock

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/kvtest"
)

func TestLockLastsUntilRelease(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		n, short := c.Node(i), within(t, atOnce)
		l, err := Acquire(short, n, name, time.Second)
		is(t, err, nil)
		time.Sleep(5 * time.Second)
		is(t, l.Context().Err(), nil)
		is(t, writeGuarded(t.Context(), c.Node(2), l), nil)

		is(t, l.Release(short), nil) // although that context has ended
		is(t, context.Cause(l.Context()), context.Canceled)
		isFree(t, n)
		is(t, writeGuarded(t.Context(), n, l), kv.ErrConflict)
		is(t, l.Release(t.Context()), nil)
	})
}

func TestLongestTTL(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		l, err := Acquire(t.Context(), n, name, math.MaxInt64)
		is(t, err, nil)
		time.Sleep(ttl)
		is(t, writeGuarded(l.Context(), n, l), nil)
		is(t, l.Release(t.Context()), nil)
	})
}

func TestLockOutlastsAFailover(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		l := acquire(t, c.Node(outsider))
		time.Sleep(ttl/3 - 2*latency) // a renewal is under way
		c.Kill(primary)
		time.Sleep(2 * ttl)
		is(t, l.Context().Err(), nil)
		is(t, writeGuarded(t.Context(), c.Node(outsider), l), nil)
	})
}

func TestContextEndsBeforeAnotherHolds(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		old := acquire(t, c.Node(i))
		ended := make(chan time.Time, 1)
		context.AfterFunc(old.Context(), func() { ended <- time.Now() })
		time.Sleep(ttl / 2)
		c.Network.Isolate(id(i))
		c.CutCoordinator(i, true)

		next := acquire(t, c.Node(2))
		is(t, context.Cause(old.Context()), ErrLost)
		if margin := time.Since(<-ended); margin < ttl/10 || next.Token() <= old.Token() {
			t.Errorf("token %d came %v after the end of %d", next.Token(), margin, old.Token())
		}
		is(t, writeGuarded(t.Context(), c.Node(2), old), kv.ErrConflict)
		began := time.Now()
		is(t, old.Release(t.Context()), nil)
		tookAtMost(t, began, cleanUpFor)
	})
}

func TestGuardNeedsNoClock(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		old := acquire(t, n)
		expire(t, old)
		is(t, writeGuarded(old.Context(), n, old), kv.ErrConflict)
		next := acquire(t, n)
		is(t, writeGuarded(old.Context(), n, old), kv.ErrConflict)

		// Neither its renewal nor its release touches the successor.
		time.Sleep(ttl/3 + atOnce)
		is(t, context.Cause(old.Context()), ErrLost)
		is(t, old.Release(t.Context()), nil)
		is(t, writeGuarded(next.Context(), n, next), nil)
	})
}

func TestSuspendCounts(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		s, machine := seek(t, c.Node(outsider)), clock.NewSkewed(clock.New(), 1)
		s.clock = machine
		l, err := s.try(t.Context())
		is(t, err, nil)
		synctest.Wait()
		machine.Jump(ttl)
		time.Sleep(maxNap + atOnce)
		is(t, context.Cause(l.Context()), ErrLost)
		is(t, l.Release(t.Context()), nil)
		isFree(t, c.Node(primary))
	})
}

func TestReleaseAgainAfterAFailure(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		l := acquire(t, c.Node(outsider))
		c.Network.Isolate(id(outsider))
		is(t, l.Release(within(t, time.Second)), context.DeadlineExceeded)
		c.Network.Heal()
		is(t, l.Release(t.Context()), nil)
		isFree(t, c.Node(primary))
	})
}

func TestCloseEndsHoldersAndWaiters(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		l, waiter := acquire(t, n), make(chan error)
		go func() { waiter <- Lead(t.Context(), n, name, ttl, untilTheEnd) }()
		synctest.Wait()
		began := time.Now()
		is(t, n.Close(), nil)
		is(t, <-waiter, kv.ErrClosed)
		<-l.Context().Done()
		is(t, context.Cause(l.Context()), ErrLost)
		is(t, l.Release(t.Context()), nil)
		tookAtMost(t, began, atOnce)
	})
}

func TestReleaseOutlastsAnOutage(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		l := acquire(t, c.Node(outsider))
		c.Network.Isolate(id(outsider))
		time.AfterFunc(2*cleanUpFor, c.Network.Heal)
		is(t, l.Release(t.Context()), nil)
		isFree(t, c.Node(primary))
	})
}
