//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// bubble runs f on a standalone node.
func bubble(t *testing.T, f func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		must(t, err)
		defer n.Close()
		f(t, n)
	})
}

var must = testkit.Must

func put[T any](t testing.TB, n *kv.Node, q *Queue[T], v T, opts ...PutOption) {
	t.Helper()
	must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, v, opts...) }))
}

func work[T any](n *kv.Node, q *Queue[T], workers int, f func(context.Context, *Job[T]) error) {
	n.Go(func(ctx context.Context) { _ = q.Work(ctx, n, workers, f) })
}

func stats[T any](t *testing.T, n *kv.Node, q *Queue[T]) Stats {
	t.Helper()
	s, err := q.Stats(t.Context(), n)
	must(t, err)
	return s
}

// diary notes what workers do, with the seconds since it began.
type diary struct {
	began time.Time
	mu    sync.Mutex
	lines []string
}

func newDiary() *diary { return &diary{began: time.Now()} }

func (d *diary) note(what ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprintf("%ds %s", time.Since(d.began)/time.Second,
		strings.TrimSpace(fmt.Sprintln(what...))))
}

func (d *diary) has(t *testing.T, want ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.lines, want) {
		t.Fatalf("the workers did %q, want %q", d.lines, want)
	}
}

func steady(int) time.Duration { return 2 * time.Second }

func TestJobsStartWhenTheyAreDue(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[string]("q", Options{}), newDiary()
		put(t, n, q, "late", Delay(5*time.Second))
		put(t, n, q, "never", At(time.Unix(1<<60, 0)))
		put(t, n, q, "first")
		put(t, n, q, "second")
		put(t, n, q, "overdue", At(time.Time{}))
		_ = n.Transact(t.Context(), func(tx *kv.Tx) error {
			return errors.Join(q.Put(tx, "rolled back"), errors.New("no"))
		})
		if s := stats(t, n, q); s.Due != 3 || s.Scheduled != 2 || s.OldestDue > time.Second {
			t.Errorf("%+v", s)
		}
		work(n, q, 1, func(_ context.Context, j *Job[string]) error { d.note(j.Value); return nil })
		time.Sleep(2 * time.Second)
		put(t, n, q, "between")
		put(t, n, q, "at", At(time.Now().Add(time.Second)))
		time.Sleep(time.Minute)
		d.has(t, "0s overdue", "0s first", "0s second", "2s between", "3s at", "5s late")
		if s := stats(t, n, q); s != (Stats{Scheduled: 1, Consumers: 1}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestFailuresAndDeadJobs(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[string]("q", Options{Tries: 4, Backoff: steady, Timeout: time.Second})
		d := newDiary()
		put(t, n, New[int]("q", Options{}), 7)
		time.Sleep(time.Millisecond) // so that its ID sorts first
		put(t, n, q, "hopeless")
		put(t, n, q, "bad")
		work(n, q, 1, func(ctx context.Context, j *Job[string]) error {
			switch d.note(j.Value, j.Try, j.Last); {
			case time.Since(d.began) > time.Minute:
				return nil
			case j.Value == "hopeless":
				return Permanent(errors.New("410"))
			case j.Try == 1:
				panic("oops")
			case j.Try == 2:
				runtime.Goexit()
			}
			<-ctx.Done()
			return ctx.Err()
		})
		time.Sleep(70 * time.Second)
		var found []DeadJob[string]
		for j, err := range q.Dead(n.Reader(t.Context()), "") {
			must(t, err)
			found = append(found, j)
		}
		if len(found) != 3 || string(found[0].Data) != "7" || found[0].Tries != 4 ||
			found[1].Error != "410" ||
			found[2].Tries != 4 || found[2].Error != context.DeadlineExceeded.Error() {
			t.Fatalf("%+v", found)
		}
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			if err := q.Retry(tx, "other"); !errors.Is(err, kv.ErrNotFound) {
				t.Error(err)
			}
			return errors.Join(q.Delete(tx, found[0].ID), q.Retry(tx, found[2].ID))
		}))
		time.Sleep(time.Second)
		d.has(t, "0s hopeless 1 false", "0s bad 1 false", "2s bad 2 false", "4s bad 3 false",
			"7s bad 4 true", "70s bad 1 false")
		if s := stats(t, n, q); s != (Stats{Dead: 1, Consumers: 1, Failures: 9}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestOnlyTheCommitOfDoneCounts(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Backoff: steady}), newDiary()
		put(t, n, q, 0)
		work(n, q, 1, func(ctx context.Context, j *Job[int]) error {
			err := n.Transact(ctx, func(tx *kv.Tx) error {
				if err := j.Done(tx); err != nil || j.Try == 2 {
					return err
				}
				return errors.New("rolled back")
			})
			if j.Try == 1 {
				d.note(err)
				return nil
			}
			time.Sleep(time.Minute)
			d.note(err, ctx.Err(), errors.Is(n.Transact(ctx, j.Done), ErrLeaseLost))
			return errors.New("too late to matter")
		})
		time.Sleep(2 * time.Minute)
		d.has(t, "0s rolled back", "62s <nil> <nil> true")
	})
}

func TestUnique(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Remember: 10 * time.Second}), newDiary()
		work(n, q, 2, func(_ context.Context, j *Job[int]) error {
			d.note(j.Value)
			time.Sleep(20 * time.Second)
			return nil
		})
		for i := range 6 {
			put(t, n, q, i, Unique("key"))
			time.Sleep(7 * time.Second)
		}
		d.has(t, "0s 0", "35s 5")
		_ = n.Transact(t.Context(), func(tx *kv.Tx) error {
			if !errors.Is(q.Put(tx, 0, Unique("")), kv.ErrInvalid) || !errors.Is(
				New[[]byte]("q", Options{}).Put(tx, make([]byte, MaxJobSize)), kv.ErrTooLarge) {
				t.Error("a wrong job is accepted")
			}
			return nil
		})
		time.Sleep(time.Minute)
	})
}

func TestRepeat(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d, ctx := New[string]("q", Options{Backoff: steady}), newDiary(), t.Context()
		s := Schedule{Every: 10 * time.Second, Offset: 3 * time.Second}
		for range 2 {
			must(t, q.Repeat(ctx, n, "tick", s, "a"))
			work(n, q, 2, func(_ context.Context, j *Job[string]) error {
				switch d.note(j.Value, j.Period.Second()); j.Period.Second() + j.Try {
				case 13 + 1:
					return errors.New("once more")
				case 23 + 1:
					time.Sleep(15 * time.Second)
				}
				return nil
			})
		}
		time.Sleep(30 * time.Second)
		must(t, q.Repeat(ctx, n, "tick", s, "b")) // while one runs
		time.Sleep(15 * time.Second)
		must(t, q.Repeat(ctx, n, "tick", Schedule{Every: 4 * time.Second}, "c")) // while one waits
		time.Sleep(9 * time.Second)
		must(t, q.StopRepeating(ctx, n, "tick"))
		time.Sleep(time.Minute)
		d.has(t, "3s a 3", "13s a 13", "15s a 13", "23s a 23", "43s b 43", "48s c 48", "52s c 52")
	})
}

func TestAnEmptyQueueIsNotPolled(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Lease: time.Second}), newDiary()
		work(n, q, 8, func(context.Context, *Job[int]) error { d.note("ran"); return nil })
		put(t, n, q, 0)
		time.Sleep(healEvery + 5*time.Second)
		n.Requests()
		time.Sleep(30 * time.Second)
		for _, r := range n.Requests() {
			if r.Count > 0 {
				t.Errorf("%d requests of the sort %s", r.Count, r.Op)
			}
		}
		put(t, n, q, 0)
		time.Sleep(time.Second)
		d.has(t, "0s ran", "95s ran")
	})
}

func TestWorkEndsWithTheNode(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		put(t, n, q, 0)
		err := q.Work(t.Context(), n, 1, func(ctx context.Context, _ *Job[int]) error {
			_ = n.Close()
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, kv.ErrClosed) ||
			!errors.Is(q.Work(t.Context(), n, 0, nil), kv.ErrInvalid) {
			t.Fatal(err)
		}
	})
}

func TestRunsDoNotOverlapAfterStopRepeating(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, s := New[int]("q", Options{}), Schedule{Every: time.Second}
		var running, most atomic.Int64
		work(n, q, 4, func(context.Context, *Job[int]) error {
			most.Store(max(most.Load(), running.Add(1)))
			time.Sleep(5 * time.Second)
			running.Add(-1)
			return nil
		})
		must(t, q.Repeat(t.Context(), n, "p", s, 0))
		time.Sleep(2 * time.Second)
		must(t, q.StopRepeating(t.Context(), n, "p"))
		must(t, q.Repeat(t.Context(), n, "p", s, 0))
		if time.Sleep(10 * time.Second); most.Load() != 1 {
			t.Errorf("%d runs at once", most.Load())
		}
	})
}

func TestReleasedJobKeepsItsDueTime(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		put(t, n, q, 0, Delay(time.Hour))
		ctx, cancel := context.WithCancel(t.Context())
		_ = q.Work(ctx, n, 1, func(ctx context.Context, _ *Job[int]) error {
			cancel()
			return ctx.Err()
		})
		if s := stats(t, n, q); s.OldestDue > time.Minute {
			t.Errorf("due just now, but OldestDue is %v", s.OldestDue)
		}
	})
}

// The goroutines of a bubble may happen to take turns, which hides a race from the detector. So the
// producers meet within their transactions, where nothing orders their calls of Put.
func TestProducersShareAQueue(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		const producers = 8
		q := New[int]("q", Options{})
		var inside, ended sync.WaitGroup
		inside.Add(producers)
		for i := range producers {
			meet := sync.OnceFunc(func() { inside.Done(); inside.Wait() })
			ended.Go(func() {
				err := n.Transact(t.Context(), func(tx *kv.Tx) error { meet(); return q.Put(tx, i) })
				if err != nil {
					t.Error(err)
				}
			})
		}
		ended.Wait()
		if s := stats(t, n, q); s.Due != producers {
			t.Errorf("got %+v", s)
		}
	})
}
