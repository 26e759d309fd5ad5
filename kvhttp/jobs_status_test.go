//go:build heavy

package kvhttp_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// queueScene is a queue on one node.
type queueScene struct {
	*testing.T
	n *kv.Node
	q *kvqueue.Queue[int]
}

func inQueueScene(t *testing.T, o kvqueue.Options, f func(queueScene)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		s := queueScene{t, n, kvqueue.New[int]("mails", o)}
		s.must(err)
		defer n.Close()
		f(s)
	})
}

func (s queueScene) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s queueScene) put(count int, opts ...kvqueue.PutOption) {
	s.must(s.n.Transact(s.Context(), func(tx *kv.Tx) (err error) {
		for i := range count {
			err = errors.Join(err, s.q.Put(tx, i, opts...))
		}
		return err
	}))
}

// work starts a consumer whose jobs take up to a time.
func (s queueScene) work(workers int, longest time.Duration) {
	s.n.Go(func(ctx context.Context) {
		_ = s.q.Work(ctx, s.n, workers, func(ctx context.Context, _ *kvqueue.Job[int]) error {
			select {
			case <-time.After(longest/2 + rand.N(longest/2)):
			case <-ctx.Done():
			}
			return ctx.Err()
		})
	})
}

func (s queueScene) warns(want string) {
	s.Helper()
	report, err := kvhttp.Survey(s.Context(), s.n)
	s.must(err)
	got := ""
	for _, p := range report.Problems {
		if strings.HasPrefix(p.Kind, "queue_") {
			got += p.Kind
		}
	}
	if got != want {
		s.Errorf("got the problems %q, want %q", got, want)
	}
}

func TestStatusWarnsOfADueJobBesideFreeWorkers(t *testing.T) {
	testkit.Slow(t)
	inQueueScene(t, kvqueue.Options{PerLane: 2}, func(s queueScene) {
		s.work(4, time.Hour)
		s.put(5, kvqueue.Lane("full"))
		time.Sleep(2 * time.Minute)
		s.warns("") // workers are free, but the lane has no room

		// No consumer learns of a job whose lane has lost its ready flag.
		s.must(s.n.Transact(s.Context(), func(tx *kv.Tx) error {
			err := s.q.Put(tx, 0, kvqueue.Lane("lost"))
			tx.Delete(append(s.q.Prefix(), "j/b/{lost#}"...))
			return err
		}))
		time.Sleep(30 * time.Second)
		s.warns("")
		time.Sleep(time.Minute)
		s.warns("queue_stalled")
		s.put(2)
		time.Sleep(time.Second)
		s.warns("") // no worker is free
	})
}

func TestStatusTakesABacklogForNoStall(t *testing.T) {
	testkit.Slow(t)
	inQueueScene(t, kvqueue.Options{}, func(s queueScene) {
		s.put(500)
		s.put(500, kvqueue.Lane("acme"))
		time.Sleep(2 * time.Minute)
		s.work(4, 50*time.Millisecond)
		for range 20 {
			time.Sleep(10 * time.Millisecond)
			s.warns("")
		}
	})
}

func TestDelayedJobsOfOtherLanesHideNoDueJob(t *testing.T) {
	testkit.Slow(t)
	inQueueScene(t, kvqueue.Options{}, func(s queueScene) {
		ctx, stop := context.WithTimeout(s.Context(), time.Second)
		defer stop()
		_ = s.q.Work(ctx, s.n, 1, func(context.Context, *kvqueue.Job[int]) error { return nil })
		later := kvqueue.Delay(time.Hour)
		for range testkit.BySize(2, 2, 101) { // the last is more than Stats counts
			s.put(1000, kvqueue.Lane("acme"), later)
		}
		for lane := range 300 {
			s.put(1+lane%20, kvqueue.Lane(lane), later)
		}
		s.put(1, kvqueue.Lane("zeta"))
		time.Sleep(3 * time.Minute)
		s.warns("queue_unserved")
		if got, err := s.q.Stats(s.Context(), s.n); got.Due != 1 || got.OldestDue < 3*time.Minute {
			s.Errorf("got %+v and %v", got, err)
		}
	})
}
