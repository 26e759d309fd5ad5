//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func cancelsLane[T any](t *testing.T, n *kv.Node, q *Queue[T], lane any, want int) {
	t.Helper()
	if got, err := q.CancelLane(t.Context(), n, lane); got != want || err != nil {
		t.Fatalf("CancelLane got %d, %v; want %d", got, err, want)
	}
}

func TestCancelLaneEndsAllWorkOfOneLane(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, causes := New[string]("q", Options{Tries: 1}), make(chan error, 2)
		work(n, q, 4, func(ctx context.Context, j *Job[string]) error {
			if j.Value != "dies" {
				<-ctx.Done()
				causes <- context.Cause(ctx)
			}
			return errors.New("failed")
		})
		for _, lane := range []any{7, "7"} {
			for range 60 {
				put(t, n, q, "dies", Lane(lane))
				put(t, n, q, "waits", Lane(lane), Delay(time.Hour))
			}
			put(t, n, q, "unique", Lane(lane), Unique("key"), Delay(time.Hour))
			put(t, n, q, "runs", Lane(lane), Coalesce("twin"))
			time.Sleep(time.Second)
			put(t, n, q, "follows", Lane(lane), Coalesce("twin"))
			must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
				return errors.Join(q.RepeatTx(tx, "a", Schedule{Cron: "@yearly"}, "", Lane(lane)),
					q.RepeatTx(tx, "b", Schedule{Every: 1000 * time.Hour}, "", Lane(lane)))
			}))
		}
		time.Sleep(time.Second)
		both := stats(t, n, q)

		cancelsLane(t, n, q, 7, 123)
		if cause := <-causes; !errors.Is(cause, ErrCancelled) {
			t.Errorf("the handler's context has ended with %v", cause)
		}
		time.Sleep(time.Second)
		cancelsLane(t, n, q, int64(7), 0)
		if s := stats(t, n, q); s.Dead != 60 || s.Running != 1 ||
			2*(s.Due+s.Scheduled) != both.Due+both.Scheduled {
			t.Errorf("got %+v, want half of %+v", s, both)
		}
		for p, err := range q.Schedules(n.Reader(t.Context())) {
			if p.Lane != "7" || err != nil {
				t.Errorf("got the schedule %+v, %v", p, err)
			}
		}
		put(t, n, q, "unique", Lane(7), Unique("key"), Delay(time.Hour))
		cancelsLane(t, n, q, 7, 1)

		for _, lane := range []any{nil, (*string)(nil), struct{}{}} {
			if _, err := q.CancelLane(t.Context(), n, lane); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("the lane %#v got %v", lane, err)
			}
		}
	})
}

func TestCancelLaneStopsTheSchedulesOfALaneThatIsNoText(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, lane := New[string]("q", Options{}), []byte{0xff, 0xfe, 1}
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			return q.RepeatTx(tx, "a", Schedule{Cron: "@yearly"}, "", Lane(lane))
		}))
		cancelsLane(t, n, q, lane, 0)
		if left, err := kv.Collect(q.Schedules(n.Reader(t.Context()))); len(left) > 0 || err != nil {
			t.Errorf("got the schedules %+v, %v", left, err)
		}
	})
}

// Each job fails once, and then puts its successor. So none is ever at rest.
func TestCancelLaneCatchesJobsThatMove(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const chains = 120
		c := kvtest.NewGroup(t, 2, kvtest.Split(2))
		for i := range 3 {
			c.Network.Delay(cluster.NodeID(kvtest.ID(3)), cluster.NodeID(kvtest.ID(i)), time.Millisecond)
		}
		q := New[int]("q", Options{Backoff: func(int) time.Duration { return 0 }})
		var tries atomic.Int64
		n := c.Node(1)
		work(n, q, 8, func(ctx context.Context, j *Job[int]) error {
			tries.Add(1)
			if time.Sleep(time.Millisecond); j.Try == 1 {
				return errors.New("once more")
			}
			return n.Transact(ctx, func(tx *kv.Tx) error {
				return errors.Join(j.Done(tx), q.Put(tx, j.Value, Lane("acme")))
			})
		})
		putMany(t, n, q, chains, func(int) any { return "acme" })
		within(t, 10*time.Second, "some tries", func() bool { return tries.Load() > chains })
		cancelsLane(t, c.Node(3), q, "acme", chains)
		if s := stats(t, n, q); s.Due+s.Scheduled+s.Running+s.Dead+s.Failing > 0 {
			t.Errorf("got %+v", s)
		}
	})
}

func TestCancelLaneKeepsTheRecordsOfLargeJobs(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[string]("q", Options{KeepDone: time.Hour})
		const jobs = 10 // more than one step takes
		for i := range jobs {
			put(t, n, q, fmt.Sprint(i, strings.Repeat("x", MaxJobSize-10)), Lane("acme"))
		}
		cancelsLane(t, n, q, "acme", jobs)
		kept := 0
		for _, err := range q.List(n.Reader(t.Context()), Filter{State: Cancelled}) {
			must(t, err)
			kept++
		}
		if kept != jobs {
			t.Errorf("got %d records, want %d", kept, jobs)
		}
	})
}
