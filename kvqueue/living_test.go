//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

func add[T any](t *testing.T, n *kv.Node, q *Queue[T], v T, opts ...PutOption) (a Added) {
	t.Helper()
	transact(t, n, func(tx *kv.Tx) (err error) { a, err = q.Add(tx, v, opts...); return err })
	return a
}

func list[T any](t *testing.T, n *kv.Node, q *Queue[T], f Filter) (found []Info[T]) {
	t.Helper()
	for j, err := range q.List(n.Reader(t.Context()), f) {
		must(t, err)
		found = append(found, j)
	}
	return found
}

// steer calls a method such as Cancel in a transaction of its own.
func steer(t *testing.T, n *kv.Node, method func(*kv.Tx, string) error, id string) error {
	return n.Transact(t.Context(), func(tx *kv.Tx) error { return method(tx, id) })
}

// putOptions has one option for each kind of queue key in which a job can be.
var putOptions = map[string]func(key string) PutOption{
	"plain":    func(key string) PutOption { return Unique(key) },
	"coalesce": func(key string) PutOption { return Coalesce(key) },
	"lane": func(key string) PutOption {
		return func(c *putConfig) { Unique(key)(c); Lane("a/{b}")(c) }
	},
}

func forEachKind(t *testing.T, f func(t *testing.T, n *kv.Node, kind func(string) PutOption)) {
	for name, kind := range putOptions {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) { f(t, n, kind) })
		})
	}
}

func TestJobsCanBeSeenAndCancelledInEachState(t *testing.T) {
	forEachKind(t, func(t *testing.T, n *kv.Node, kind func(string) PutOption) {
		q, d := New[string]("q", Options{Backoff: steady}), newDiary()
		ids := map[string]string{"later": add(t, n, q, "later", kind("l"), Delay(time.Hour)).ID}
		for _, v := range []string{"dies", "fails", "runs"} {
			ids[v] = add(t, n, q, v, kind(v)).ID
		}
		work(n, q, 3, func(ctx context.Context, j *Job[string]) error {
			if j.Value == "dies" {
				return Permanent(errors.New("410"))
			} else if j.Value == "runs" {
				<-ctx.Done()
				d.note(context.Cause(ctx), n.Transact(t.Context(), j.Done))
			}
			return errors.New("503")
		})
		time.Sleep(time.Second)
		var seen []string
		for f := (Filter{}); len(list(t, n, q, f)) > 0; {
			j := list(t, n, q, f)[0]
			got, err := q.Get(n.Reader(t.Context()), ids[j.Value])
			if err != nil || fmt.Sprint(got) != fmt.Sprint(j) {
				t.Errorf("got %+v and %v, want %+v", got, err, j)
			}
			f.After = j.Cursor
			seen = append(seen, fmt.Sprint(j.Value, " ", j.State, " ", j.Tries, " ", j.Error))
		}
		if want := []string{"dies dead 1 410", "runs running 0 ", "fails waiting 1 503",
			"later waiting 0 "}; !slices.Equal(seen, want) {
			t.Errorf("got %q, want %q", seen, want)
		}
		if got := list(t, n, q, Filter{State: Waiting, Failing: true}); len(got) != 1 ||
			time.Until(got[0].Due) != time.Second {
			t.Errorf("got %+v", got)
		}
		want := Stats{Scheduled: 2, Running: 1, Dead: 1, Consumers: 1, Failures: 2, Failing: 1}
		if got := stats(t, n, q); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		ids["none"], ids["odd"] = "", strings.Repeat("{/", 1<<16)
		for v, id := range ids {
			err := steer(t, n, q.Cancel, id)
			_, after := q.Get(n.Reader(t.Context()), id)
			if (err != nil) != (v == "none" || v == "odd") || !errors.Is(after, kv.ErrNotFound) {
				t.Errorf("%s: got %v, and then %v", v, err, after)
			}
		}
		time.Sleep(2 * time.Minute)
		d.has(t, fmt.Sprint("1s ", ErrCancelled, " ", ErrLeaseLost))
		if left, err := n.Count(t.Context(), q.Prefix()); err != nil || left != 2 {
			t.Errorf("got %d keys and %v, want a lease and a counter", left, err)
		}
	})
}

func TestAJobKeepsItsID(t *testing.T) {
	forEachKind(t, func(t *testing.T, n *kv.Node, kind func(string) PutOption) {
		q, d := New[int]("q", Options{Tries: 1}), newDiary()
		first := add(t, n, q, 1, kind("key"), Delay(time.Hour))
		if again := add(t, n, q, 2, kind("key"), Delay(time.Hour)); first.Duplicate ||
			again != (Added{first.ID, true}) {
			t.Errorf("got %+v after %+v", again, first)
		}
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			if d.note(j.Value, j.Try, j.ID == first.ID); len(d.lines) == 1 {
				return fmt.Errorf("not yet: %w", Snooze(3*time.Second))
			}
			return errors.New("no")
		})
		time.Sleep(time.Second)
		must(t, steer(t, n, q.RunNow, first.ID))
		time.Sleep(5 * time.Second)
		if err := steer(t, n, q.RunNow, first.ID); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("got %v for a dead job", err)
		}
		must(t, steer(t, n, q.Retry, first.ID))
		time.Sleep(time.Second)
		d.has(t, "1s 1 1 true", "4s 1 1 true", "6s 1 1 true")
	})
}

func TestDeadJobsOfAllKindsComeInOrder(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{Tries: 1})
		for i, kind := range []string{"coalesce", "plain", "plain", "lane", "plain", "coalesce"} {
			put(t, n, q, i, putOptions[kind](fmt.Sprint(i)))
		}
		work(n, q, 6, func(context.Context, *Job[int]) error { return errors.New("no") })
		time.Sleep(time.Second)
		var got []int
		transact(t, n, func(tx *kv.Tx) error {
			for _, after := range []string{"", deadJobs(t, n, q)[3].ID} {
				for j, err := range q.Dead(tx, after) {
					must(t, err)
					got = append(got, j.Value)
				}
			}
			return nil
		})
		if want := []int{0, 1, 2, 3, 4, 5, 4, 5}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestPause(t *testing.T) {
	forEachKind(t, func(t *testing.T, n *kv.Node, kind func(string) PutOption) {
		q, d := New[int]("q", Options{}), newDiary()
		handle := func(_ context.Context, j *Job[int]) error { d.note(j.Value); return nil }
		work(n, q, 1, handle)
		time.Sleep(time.Second)
		transact(t, n, func(tx *kv.Tx) error { q.Pause(tx); return nil })
		put(t, n, q, 1, kind("key"))
		work(n, q, 1, handle) // one that starts during the pause
		time.Sleep(5 * time.Second)
		if s := stats(t, n, q); !s.Paused || s.Due != 1 || s.OldestDue != 5*time.Second {
			t.Errorf("got %+v", s)
		}
		transact(t, n, func(tx *kv.Tx) error { q.Resume(tx); return nil })
		time.Sleep(time.Second)
		d.has(t, "6s 1")
	})
}

func TestSteeringAPeriodicJob(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{}), newDiary()
		repeat := func() {
			must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: 10 * time.Second}, 0))
		}
		repeat()
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			d.note(j.Period.Second())
			return nil
		})
		for _, method := range []func(*kv.Tx, string) error{q.RunNow, q.RunNow, nil, q.Cancel,
			q.Cancel, q.RunNow} {
			if time.Sleep(time.Second); method == nil {
				time.Sleep(10 * time.Second)
				continue
			}
			must(t, steer(t, n, method, list(t, n, q, Filter{})[0].ID))
			repeat() // which mends
		}
		time.Sleep(39 * time.Second)
		d.has(t, "1s 1", "2s 2", "10s 10", "16s 16", "40s 40", "50s 50")
	})
}

func TestCoalesce(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Backoff: steady}), newDiary()
		work(n, q, 4, func(_ context.Context, j *Job[int]) error {
			d.note(j.Value)
			if time.Sleep(3500 * time.Millisecond); j.Value == 1 && j.Try == 1 {
				return errors.New("no")
			}
			return nil
		})
		for i := range 9 {
			put(t, n, q, i, Coalesce("key"))
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)
		d.has(t, "0s 0", "3s 1", "7s 4", "10s 1")
		err := n.Transact(t.Context(), func(tx *kv.Tx) error {
			return q.Put(tx, 0, Coalesce("key"), Unique("key"))
		})
		if !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	})
}

func TestGrace(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Grace: 15 * time.Second}), newDiary()
		handle := func(ctx context.Context, j *Job[int]) error {
			select {
			case <-time.After(time.Duration(j.Value) * time.Second):
			case <-ctx.Done():
			}
			d.note(j.Value, ctx.Err())
			return ctx.Err()
		}
		for _, seconds := range []int{3, 99, 98} {
			put(t, n, q, seconds)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		d.note(q.Work(ctx, n, 2, handle))
		if s := stats(t, n, q); s.Due != 2 || s.Failures != 0 {
			t.Errorf("got %+v", s)
		}
		work(n, q, 1, handle)
		time.Sleep(time.Second)
		must(t, n.Close())
		time.Sleep(10 * time.Second)
		d.has(t, "3s 3 <nil>", "16s 99 context canceled", "16s context deadline exceeded",
			"27s 99 context canceled")
	})
}

func TestCancelEndsATryDuringGrace(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Grace: time.Minute}), newDiary()
		id := add(t, n, q, 1).ID
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		n.Go(func(context.Context) {
			d.note(q.Work(ctx, n, 1, func(ctx context.Context, _ *Job[int]) error {
				<-ctx.Done()
				d.note(context.Cause(ctx))
				return ctx.Err()
			}))
		})
		time.Sleep(3100 * time.Millisecond)
		must(t, steer(t, n, q.Cancel, id))
		time.Sleep(time.Second)
		d.has(t, fmt.Sprint("3s ", ErrCancelled), "3s context deadline exceeded")
	})
}

func TestADuplicateConflictsOnlyWithTheEndOfItsJob(t *testing.T) {
	for _, kind := range []string{"plain", "lane"} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			q, key := New[int]("q", Options{}), putOptions[kind]("key")
			id := add(t, n, q, 1, key, Delay(time.Hour)).ID
			for i, meanwhile := range []func(*kv.Tx, string) error{q.RunNow, q.Cancel} {
				var got Added
				runs := 0
				transact(t, n, func(tx *kv.Tx) (err error) {
					got, err = q.Add(tx, 2, key)
					tx.Set([]byte("other"), nil)
					if runs++; runs == 1 {
						must(t, steer(t, n, meanwhile, id))
					}
					return err
				})
				if runs != i+1 || got.Duplicate != (i == 0) {
					t.Errorf("%s, change %d: got %+v after %d runs", kind, i, got, runs)
				}
			}
		})
	}
}
