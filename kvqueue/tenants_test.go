//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func schedules[T any](t *testing.T, n *kv.Node, q *Queue[T]) (found []Repeating[T]) {
	t.Helper()
	for r, err := range q.Schedules(n.Reader(t.Context())) {
		must(t, err)
		found = append(found, r)
	}
	return found
}

func TestAScheduleComesAndGoesWithItsTenant(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d, ctx := New[string]("q", Options{}), newDiary(), t.Context()
		each := Schedule{Every: 10 * time.Second}
		_ = n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(q.RepeatTx(tx, "bill", each, "never", Lane("x")), errors.New("no"))
		})
		transact(t, n, func(tx *kv.Tx) error {
			return q.RepeatTx(tx, "bill", each, "acme", Lane("acme"))
		})
		for it, err := range n.Scan(ctx, q.Prefix()) {
			if must(t, err); cluster.KeySlot(it.Key) != cluster.KeySlot([]byte("{acme#}")) {
				t.Errorf("got the key %q outside the tenant's slot", it.Key)
			}
		}
		transact(t, n, func(tx *kv.Tx) error {
			return q.RepeatTx(tx, "bill", Schedule{Cron: "* * * * *"}, "zeta", Lane("zeta"))
		})
		work(n, q, 1, func(ctx context.Context, j *Job[string]) error {
			info, err := q.Get(n.Reader(ctx), j.ID)
			d.note(j.Value, info.Lane, info.Schedule)
			return err
		})
		time.Sleep(25 * time.Second)
		stop := func(opts ...PutOption) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				return q.StopRepeatingTx(tx, "bill", opts...)
			})
		}
		if err := stop(); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("got %v without the lane, want ErrNotFound", err)
		}
		must(t, stop(Lane("acme")))
		time.Sleep(40 * time.Second)
		must(t, stop(Lane("zeta")))
		d.has(t, "10s acme acme bill", "20s acme acme bill", "60s zeta zeta bill")
		time.Sleep(time.Second)
		for it, err := range n.Scan(ctx, q.Prefix()) {
			if must(t, err); it.ExpiresAt.IsZero() {
				t.Errorf("got the key %q, which stays for ever", it.Key)
			}
		}
	})
}

func TestWhatTheNameOfAScheduleMayBe(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, each := New[int]("q", Options{}), Schedule{Every: time.Second}
		parts := []any{"plain", "7", int64(7), "", "Zoë & {co}/#", "\xff\x00", [16]byte{1}, true}
		var runs atomic.Int64
		work(n, q, 8, func(context.Context, *Job[int]) error { runs.Add(1); return nil })
		options := func(lane any) []PutOption {
			if lane == nil {
				return nil
			}
			return []PutOption{Lane(lane)}
		}
		for i, part := range parts {
			for _, lane := range []any{nil, part} {
				transact(t, n, func(tx *kv.Tx) error {
					return q.RepeatTx(tx, part, each, i, options(lane)...)
				})
			}
		}
		time.Sleep(2500 * time.Millisecond)
		for _, r := range schedules(t, n, q) {
			run, err := q.Get(n.Reader(t.Context()), r.JobID)
			if r.Key != parts[r.Value] || r.Lane != nil && r.Lane != r.Key || run.Lane != r.Lane {
				t.Errorf("got %#v, with the run %+v and %v", r, run, err)
			}
			transact(t, n, func(tx *kv.Tx) error {
				return q.StopRepeatingTx(tx, r.Key, options(r.Lane)...)
			})
		}
		if time.Sleep(time.Minute); runs.Load() != int64(4*len(parts)) {
			t.Errorf("got %d runs, want two of each schedule", runs.Load())
		}
		transact(t, n, func(tx *kv.Tx) error {
			for i, err := range []error{q.RepeatTx(tx, nil, each, 0),
				q.RepeatTx(tx, struct{}{}, each, 0),
				q.RepeatTx(tx, strings.Repeat("x", MaxUniqueSize), each, 0),
				q.RepeatTx(tx, "p", each, 0, Delay(1)), q.RepeatTx(tx, "p", each, 0, Unique("k")),
				q.RepeatTx(tx, "p", each, 0, Lane(nil))} {
				if !errors.Is(err, kv.ErrInvalid) {
					t.Errorf("call %d: got %v, want ErrInvalid", i, err)
				}
			}
			return nil
		})
	})
}

// The consumer is busy all the time, because an idle one does not even heal.
func TestSchedulesCostNothingBetweenTheirRuns(t *testing.T) {
	testkit.Slow(t)
	cost := func(count int) (requests uint64) {
		bubble(t, func(t *testing.T, n *kv.Node) {
			q := New[int]("q", Options{})
			for first := 0; first < count; first += 100 {
				transact(t, n, func(tx *kv.Tx) (err error) {
					for i := first; i < first+100; i++ {
						err = errors.Join(err, q.RepeatTx(tx, "bill",
							Schedule{Cron: "@monthly", Zone: "Europe/Berlin"}, i, Lane(i)))
					}
					return err
				})
			}
			put(t, n, q, 0)
			work(n, q, 2, func(ctx context.Context, _ *Job[int]) error { <-ctx.Done(); return nil })
			total := func() (sum uint64) {
				for _, r := range n.Requests() {
					sum += uint64(r.Count)
				}
				return sum
			}
			total() // the node counts from the first call on
			time.Sleep(90 * time.Second)
			before := total()
			time.Sleep(10 * time.Minute)
			requests = total() - before
		})
		return requests
	}
	count := testkit.BySize(1000, 1000, 10_000)
	few, many := cost(100), cost(count)
	if t.Logf("requests in ten minutes: %d with 100, %d with %d", few, many, count); few == 0 ||
		many > few+few/10 {
		t.Error("got a cost that grows with the schedules")
	}
}
