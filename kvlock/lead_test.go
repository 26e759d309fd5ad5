//go:build heavy

package kvlock

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func untilTheEnd(ctx context.Context, _ *Lock) error {
	<-ctx.Done()
	return nil
}

// campaign runs Lead. The channel tells when it leads, and stop waits for its result.
func campaign(t *testing.T, n *kv.Node) (leads <-chan time.Time, stop func() error) {
	ctx, cancel := context.WithCancel(within(t, time.Minute))
	terms, result := make(chan time.Time, 8), make(chan error, 1)
	go func() {
		defer close(terms)
		result <- Lead(ctx, n, name, ttl, func(ctx context.Context, l *Lock) error {
			terms <- time.Now()
			return untilTheEnd(ctx, l)
		})
	}()
	return terms, func() error { cancel(); return <-result }
}

// withSuccessor runs f for each pair of the leader's node and its successor's.
func withSuccessor(t *testing.T, f func(t *testing.T, c *kvtest.Cluster, i, j int)) {
	for from, i := range places {
		for to, j := range places {
			if i != j {
				t.Run(from+" to "+to, func(t *testing.T) {
					inCluster(t, func(t *testing.T, c *kvtest.Cluster) { f(t, c, i, j) })
				})
			}
		}
	}
}

func TestTakeOverAfterAKill(t *testing.T) {
	withSuccessor(t, func(t *testing.T, c *kvtest.Cluster, i, j int) {
		first, stopFirst := campaign(t, c.Node(i))
		<-first
		next, stopNext := campaign(t, c.Node(j))
		time.Sleep(ttl / 3) // the worst moment: the lock was just renewed
		killed := time.Now()
		c.Kill(i)
		<-next
		tookAtMost(t, killed, ttl+100*time.Millisecond)
		if took := time.Since(killed); took < ttl-atOnce {
			t.Errorf("the lock was free after %v", took)
		}
		is(t, stopFirst(), kv.ErrClosed)
		is(t, stopNext(), context.Canceled)
	})
}

func TestTakeOverAfterAShutdown(t *testing.T) {
	withSuccessor(t, func(t *testing.T, c *kvtest.Cluster, i, j int) {
		first, stopFirst := campaign(t, c.Node(i))
		<-first
		next, stopNext := campaign(t, c.Node(j))
		time.Sleep(maxSeatTTL * 3 / 4) // between two looks
		stopped := time.Now()
		is(t, stopFirst(), context.Canceled)
		is(t, c.Node(i).Shutdown(t.Context()), nil)
		took := (<-next).Sub(stopped)
		t.Logf("%v of virtual time", took)
		limit := atOnce
		if i == primary {
			limit = watchPause // the store's hand-over comes in between
		}
		if took < 0 || took > limit {
			t.Error("the next leader did not take over at once")
		}
		is(t, stopNext(), context.Canceled)
	})
}

func TestLeadRunsAgainAfterALoss(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		errDone := errors.New("done")
		run := 0
		f := func(ctx context.Context, l *Lock) error {
			switch run++; run {
			case 1: // a renewal finds out
				expire(t, l)
				<-ctx.Done()
				is(t, context.Cause(ctx), ErrLost)
				time.Sleep(ttl)
				isFree(t, n) // Lead waits for this run
				return ctx.Err()
			case 2: // a guard finds out
				expire(t, l)
				return writeGuarded(ctx, n, l)
			}
			return errDone
		}
		is(t, Lead(within(t, time.Minute), n, name, ttl, f), errDone)
		isFree(t, n)
	})
}

func TestLeadKeepsTheLockUntilItsFunctionReturns(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		f := func(ctx context.Context, l *Lock) error {
			<-ctx.Done()
			time.Sleep(2 * ttl)
			is(t, writeGuarded(l.Context(), n, l), nil)
			return nil
		}
		is(t, Lead(within(t, time.Second), n, name, ttl, f), context.DeadlineExceeded)
		isFree(t, n)
	})
}

func TestLeadReturnsTheResult(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		is(t, Lead(t.Context(), n, name, ttl, func(ctx context.Context, l *Lock) error {
			return l.Release(ctx)
		}), nil)
		is(t, Lead(t.Context(), n, name, ttl, func(ctx context.Context, _ *Lock) error {
			return n.Delete(ctx, []byte("another key"), kv.IfExists())
		}), kv.ErrConflict)
	})
}

// The context that is at hand is one that Release itself ends.
func TestReleaseWithTheContextOfTheTerm(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		for range 20 {
			is(t, Lead(t.Context(), c.Node(outsider), name, ttl, func(ctx context.Context, l *Lock) error {
				return l.Release(ctx)
			}), nil)
		}
	})
}

func TestLeadReleasesAfterAPanic(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		defer func() {
			if recover() == nil {
				t.Error("the panic was swallowed")
			}
			isFree(t, n)
		}()
		_ = Lead(t.Context(), n, name, ttl, func(context.Context, *Lock) error { panic("planned") })
	})
}
