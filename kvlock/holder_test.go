//go:build heavy

package kvlock

import (
	"context"
	"iter"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func TestHolderAndFollow(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		n := c.Node(i)
		next, stop := iter.Pull2(Follow(within(t, time.Minute), n, name))
		defer stop()
		expect := func(want Info, absent error) {
			t.Helper()
			followed, err, _ := next()
			is(t, err, nil)
			got, err := Holder(t.Context(), n, name)
			is(t, err, absent)
			if followed != got || got.Since.Sub(want.Since).Abs() > atOnce {
				t.Fatalf("Follow says %+v, Holder %+v, want %+v", followed, got, want)
			}
			if got.Since = want.Since; got != want {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
		expect(Info{}, kv.ErrNotFound)
		l := acquire(t, c.Node(2))
		expect(Info{Held: true, Node: kvtest.ID(2), Since: time.Now(), Token: l.Token()}, nil)
		time.Sleep(ttl) // renewals are no change
		is(t, l.Release(t.Context()), nil)
		expect(Info{}, kv.ErrNotFound)
		token, err := takeAsEarlierRelease(t, n)
		is(t, err, nil)
		expect(Info{Held: true, Token: token}, nil)
		expect(Info{}, kv.ErrNotFound) // it has expired
		_, err, _ = next()
		is(t, err, context.DeadlineExceeded)
	})
}

func TestReleaseAt(t *testing.T) {
	for _, d := range []time.Duration{-time.Second, ttl / 2, 3 * ttl} {
		inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
			l, n := acquire(t, c.Node(outsider)), c.Node(follower)
			began := time.Now()
			is(t, l.ReleaseAt(t.Context(), began.Add(d)), nil)
			is(t, context.Cause(l.Context()), context.Canceled)
			is(t, writeGuarded(t.Context(), n, l), kv.ErrConflict)
			is(t, l.claim.renew(t.Context()), kv.ErrConflict) // one that comes late
			is(t, l.Release(t.Context()), nil)                // one that was deferred
			c.Kill(outsider)
			acquire(t, n)
			tookAtMost(t, began, max(d, 0)+atOnce)
			if took := time.Since(began); took < d {
				t.Errorf("the lock was free after %v, want %v", took, d)
			}
		})
	}
}

func TestReleaseAtOfALostLock(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		old := acquire(t, n)
		expire(t, old)
		next := acquire(t, n)
		is(t, old.ReleaseAt(t.Context(), time.Now().Add(time.Hour)), ErrLost)
		is(t, writeGuarded(t.Context(), n, next), nil)
	})
}
