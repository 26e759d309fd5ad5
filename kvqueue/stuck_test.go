//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// These tests are about the ways in which a queue could stay stuck, or hide its trouble.

func transact(t *testing.T, n *kv.Node, f func(*kv.Tx) error) {
	t.Helper()
	must(t, n.Transact(t.Context(), f))
}

func deadJobs[T any](t *testing.T, n *kv.Node, q *Queue[T]) (found []DeadJob[T]) {
	t.Helper()
	for j, err := range q.Dead(n.Reader(t.Context()), "") {
		must(t, err)
		found = append(found, j)
	}
	return found
}

func TestAFullStoreDrains(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 1 << 20})
		must(t, err)
		defer n.Close()
		q, jobs := New[int]("q", Options{Tries: 1, Lease: time.Second}), 100
		for i := range jobs {
			put(t, n, q, i, Unique(fmt.Sprint(i)))
		}
		for i, size := 0, 4000; size > 0; i++ {
			if errors.Is(n.Set(t.Context(), fmt.Append(nil, i), make([]byte, size)), kv.ErrFull) {
				size /= 10
			}
		}
		var done atomic.Int64
		began := time.Now()
		work(n, q, 8, func(ctx context.Context, j *Job[int]) error {
			time.Sleep(2 * time.Second) // so the lease is renewed
			if time.Since(began) < 30*time.Second {
				if j.Value%2 == 0 { // the errors of all would not fit into the reserve
					return errors.New(strings.Repeat("long ", 400))
				}
				return n.Set(ctx, []byte("large"), make([]byte, 500_000))
			}
			done.Add(1)
			return ctx.Err()
		})
		within(t, 5*time.Minute, "an empty queue", func() bool {
			s := stats(t, n, q)
			return s.Due+s.Scheduled+s.Running == 0
		})
		s := stats(t, n, q)
		if s.Losses > 0 || s.Dead > jobs/4 || int(done.Load())+s.Dead != jobs {
			t.Errorf("got %d jobs done, and %+v", done.Load(), s)
		}
	})
}

type pointerError struct{ text string }

func (e *pointerError) Error() string { return e.text }

type panickingLog struct{ slog.Handler }

func (panickingLog) Enabled(context.Context, slog.Level) bool  { return true }
func (panickingLog) Handle(context.Context, slog.Record) error { panic("log") }
func (l panickingLog) WithAttrs([]slog.Attr) slog.Handler      { return l }

func TestNoPanicEndsTheProcess(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{Tries: 2, Logger: slog.New(panickingLog{}),
			Backoff: func(int) time.Duration { panic("backoff") }})
		put(t, n, q, 0)
		work(n, q, 1, func(context.Context, *Job[int]) error { return (*pointerError)(nil) })
		time.Sleep(2 * time.Second)
		if d := deadJobs(t, n, q); len(d) != 1 || !strings.Contains(d[0].Error, "pointerError") {
			t.Errorf("got %+v", d)
		}
	})
}

func TestDeletingABacklogByItsKeysBlocksNothing(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[string]("q", Options{}), newDiary()
		work(n, q, 1, func(_ context.Context, j *Job[string]) error { d.note(j.Value); return nil })
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: 70 * time.Second}, "tick"))
		putAll := func(v string, opts ...PutOption) {
			transact(t, n, func(tx *kv.Tx) (err error) {
				for i := range 70 { // more than a transaction has scans
					err = errors.Join(err, q.Put(tx, v, append(opts, Unique(fmt.Sprint(i)))...))
				}
				return err
			})
		}
		putAll("purged", Delay(time.Hour))
		time.Sleep(time.Second)
		_, err := n.DeletePrefix(t.Context(), q.store.Key("j/w/"))
		must(t, err)
		putAll("again", Delay(time.Hour))
		putAll("duplicate")
		time.Sleep(2*time.Minute + 15*time.Second)
		if s := stats(t, n, q); s.Scheduled != 71 || len(d.lines) == 0 ||
			!strings.HasSuffix(d.lines[0], "tick") {
			t.Errorf("got %q and %+v", d.lines, s)
		}
	})
}

func TestAUniqueJobPutsItselfAgain(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{}), newDiary()
		put(t, n, q, 0, Unique("key"))
		work(n, q, 1, func(ctx context.Context, j *Job[int]) error {
			d.note(j.Value)
			return n.Transact(ctx, func(tx *kv.Tx) error {
				again := []PutOption{Unique("key"), Delay(time.Second)}
				return errors.Join(j.Done(tx), q.Put(tx, j.Value+1, again...),
					q.Put(tx, 9, again...))
			})
		})
		time.Sleep(2500 * time.Millisecond)
		d.has(t, "0s 0", "1s 1", "2s 2")
	})
}

func TestAFailingRunDoesNotHoldUpItsSchedule(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[string]("q", Options{Backoff: func(int) time.Duration { return time.Hour }})
		d, s := newDiary(), Schedule{Every: 10 * time.Second}
		must(t, q.Repeat(t.Context(), n, "p", s, "bad"))
		work(n, q, 1, func(_ context.Context, j *Job[string]) error {
			if d.note(j.Value, j.Period.Second()); j.Value == "slow" {
				time.Sleep(2 * time.Second)
			} else if j.Value == "good" {
				return nil
			}
			return errors.New("no")
		})
		time.Sleep(25 * time.Second)
		must(t, q.Repeat(t.Context(), n, "p", s, "slow")) // in a backoff
		time.Sleep(time.Second)
		must(t, q.Repeat(t.Context(), n, "p", s, "good")) // while a try runs
		time.Sleep(5 * time.Second)
		d.has(t, "10s bad 10", "20s bad 10", "25s slow 10", "27s good 10", "30s good 30")
		if s := stats(t, n, q); s.Failing != 0 {
			t.Errorf("got %+v", s)
		}
	})
}

func TestAChangedScheduleKeepsTheRunThatIsDue(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{}), newDiary()
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: time.Second}, 0))
		time.Sleep(2 * time.Second)
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: time.Hour}, 0))
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			d.note(j.Period.Second())
			return nil
		})
		time.Sleep(5 * time.Second)
		d.has(t, "2s 1")
	})
}

func TestRetriedJobsWaitForTheirTwins(t *testing.T) {
	for name, add := range map[string]func(*testing.T, *kv.Node, *Queue[int]){
		"unique": func(t *testing.T, n *kv.Node, q *Queue[int]) { put(t, n, q, 0, Unique("key")) },
		"periodic": func(t *testing.T, n *kv.Node, q *Queue[int]) {
			must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: 20 * time.Second}, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q, began := New[int]("q", Options{Tries: 1, Remember: -1}), time.Now()
				var running, done atomic.Int64
				work(n, q, 8, func(context.Context, *Job[int]) error {
					if time.Since(began) < 45*time.Second {
						return errors.New("no")
					} else if running.Add(1) > 1 {
						t.Error("got two jobs at once")
					}
					time.Sleep(4 * time.Second)
					running.Add(-1)
					done.Add(1)
					return nil
				})
				for range 2 {
					add(t, n, q)
					time.Sleep(29 * time.Second)
				}
				add(t, n, q)
				for _, j := range deadJobs(t, n, q) {
					transact(t, n, func(tx *kv.Tx) error { return q.Retry(tx, j.ID) })
				}
				// The run of the 60th second makes way for a retried one, and is not left out.
				time.Sleep(21 * time.Second)
				if done.Load() != 3 {
					t.Errorf("got %d jobs, want 3", done.Load())
				}
				time.Sleep(10 * time.Second)
			})
		})
	}
}

func TestTroubleShowsInStats(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[string]("q", Options{Timeout: time.Second, Lease: time.Second,
			Backoff: func(int) time.Duration { return 10 * time.Second }})
		put(t, n, q, "fails")
		put(t, n, q, "hangs")
		work(n, q, 2, func(_ context.Context, j *Job[string]) error {
			if j.Value == "hangs" {
				time.Sleep(8 * time.Second)
			} else if j.Try == 1 {
				return errors.New("no")
			}
			return nil
		})
		time.Sleep(7 * time.Second)
		if s := stats(t, n, q); s.Failing != 1 || s.Overdue != 1 {
			t.Errorf("got %+v", s)
		}
		time.Sleep(4 * time.Second)
		if s := stats(t, n, q); s != (Stats{Consumers: 1, Failures: 1}) {
			t.Errorf("got %+v", s)
		}
	})
}

func TestHTMLCountsAtItsOwnSize(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, page := New[string]("q", Options{}), strings.Repeat("<&>", 60_000)+`\u003c\<`
		put(t, n, q, page)
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: time.Second}, page))
		got := make(chan string, 9)
		work(n, q, 1, func(_ context.Context, j *Job[string]) error { got <- j.Value; return nil })
		if first, second := <-got, <-got; first != page || second != page {
			t.Error("got another value")
		}
	})
}

func TestStopRepeatingKeepsARetriedRun(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, ctx := New[string]("q", Options{Tries: 1}), t.Context()
		must(t, q.Repeat(ctx, n, "p", Schedule{Every: time.Second}, ""))
		term, stop := context.WithTimeout(ctx, 1500*time.Millisecond)
		defer stop()
		_ = q.Work(term, n, 1, func(context.Context, *Job[string]) error { return errors.New("no") })
		id := deadJobs(t, n, q)[0].ID
		must(t, steer(t, n, q.Retry, id))
		must(t, q.StopRepeating(ctx, n, "p"))
		if got := list(t, n, q, Filter{}); len(got) != 1 || got[0].ID != id {
			t.Errorf("got %+v, want only the retried run", got)
		}
	})
}

func TestNoConsumerIdlesForAJobThatHasLostLeases(t *testing.T) {
	forEachKind(t, func(t *testing.T, n *kv.Node, kind func(string) PutOption) {
		q, d := New[string]("q", Options{}), newDiary()
		id := add(t, n, q, "long", kind("key")).ID
		stored := q.store.Key(list(t, n, q, Filter{})[0].Cursor)
		must(t, n.Set(t.Context(), stored, []byte(`1 {"lost":4} "long"`)))
		put(t, n, q, "short", Delay(time.Second))
		work(n, q, 2, func(_ context.Context, j *Job[string]) error {
			if d.note(j.Value); j.Value == "short" {
				return nil
			}
			time.Sleep(5 * time.Second)
			return Snooze(time.Hour)
		})
		time.Sleep(6 * time.Second)
		d.has(t, "0s long", "1s short")
		if j, err := q.store.Get(n.Reader(t.Context()), id); err != nil || j.Lost != 0 {
			t.Errorf("got %+v and %v, want no lost lease after a snooze", j, err)
		}
	})
}

func TestAnOverloadedStoreUsesUpNoTry(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, began := New[int]("q", Options{Tries: 1}), time.Now()
		var runs atomic.Int64
		put(t, n, q, 0)
		work(n, q, 1, func(context.Context, *Job[int]) error {
			if runs.Add(1); time.Since(began) < 10*time.Second {
				return fmt.Errorf("save: %w", kv.ErrOverloaded)
			}
			return nil
		})
		time.Sleep(14 * time.Second)
		if s := stats(t, n, q); s != (Stats{Consumers: 1}) || runs.Load() < 5 || runs.Load() > 11 {
			t.Errorf("got %d runs, and %+v", runs.Load(), s)
		}
	})
}
