package main

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/failover"
	"github.com/hessonite/kv/kvtest"
)

func Example() {
	main()
	// Output:
	// a leads
	// -- the primary is gone
	// a still leads
	// a has stopped, and b leads
}

var roundsKey = []byte("{cron}rounds")

// The leader lives on. It stays the leader, and each of its rounds is written once.
func TestLeaderWithAKilledPrimary(t *testing.T) {
	failover.Test(t, 5, func(ctx context.Context, t *testing.T, g *failover.Group) {
		leads := make(chan string)
		defer stand(ctx, g.A, "a", leads)()
		got := <-leads
		defer stand(ctx, g.B, "b", leads)()
		g.KillDuring(func() { got += <-leads })
		time.Sleep(ttl)
		got += <-leads
		time.Sleep(time.Second)
		if rounds, err := g.B.Get(ctx, roundsKey); got != "aaa" || string(rounds) != "3" {
			t.Errorf("leaders %s have written %s rounds, %v", got, rounds, err)
		}
	})
}

func TestLeaderDiesWithThePrimary(t *testing.T) {
	failover.Test(t, 2, func(ctx context.Context, t *testing.T, g *failover.Group) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		tokens := make(chan uint64, 3)
		task := func(_ context.Context, token uint64, _ *kv.Batch) error {
			tokens <- token
			return nil
		}
		running.Go(func() { _ = Every(ctx, g.Node(0), time.Hour, task) })
		first := <-tokens
		running.Go(func() { _ = Every(ctx, g.A, time.Hour, task) })
		running.Go(func() { _ = Every(ctx, g.B, time.Hour, task) })
		g.KillDuring()
		time.Sleep(ttl + 100*time.Millisecond)
		if len(tokens) != 1 {
			t.Fatalf("%d new leaders", len(tokens))
		}
		if next := <-tokens; next <= first {
			t.Errorf("token %d follows %d", next, first)
		}
	})
}

// A round writes nothing if its task fails or the lock is gone. The process remains a candidate.
func TestFailedRoundsWriteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, round := kvtest.NewGroup(t, 1).Node(0), 0
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := Every(ctx, n, time.Second, func(ctx context.Context, _ uint64, b *kv.Batch) error {
			b.Add(roundsKey, 1)
			switch round++; round {
			case 1:
				return errors.New("the task fails")
			case 2:
				_, err := n.DeletePrefix(ctx, []byte("kvlock:"))
				failover.Check(t, err)
			default:
				cancel()
			}
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("after round %d: %v", round, err)
		}
		if rounds, err := n.Get(t.Context(), roundsKey); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("%s rounds were written, %v", rounds, err)
		}
	})
}
