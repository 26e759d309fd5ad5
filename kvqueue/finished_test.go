//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestFinishedJobsStayForKeepDone(t *testing.T) {
	forEachKind(t, func(t *testing.T, n *kv.Node, kind func(string) PutOption) {
		q := New[string]("q", Options{KeepDone: time.Minute, Backoff: steady, Remember: -1})
		began, ids := time.Now(), map[string]string{}
		for _, v := range []string{"returns", "commits", "cancelled"} {
			ids[v] = add(t, n, q, v, kind(v), Delay(time.Second)).ID
			time.Sleep(time.Millisecond)
		}
		must(t, steer(t, n, q.Cancel, ids["cancelled"]))
		work(n, q, 2, func(ctx context.Context, j *Job[string]) error {
			if time.Sleep(time.Second); j.Value == "commits" {
				return n.Transact(ctx, j.Done)
			} else if j.Try == 1 {
				return errors.New("503")
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		var seen []string
		for f := (Filter{}); len(list(t, n, q, f)) > 0; {
			j := list(t, n, q, f)[0]
			transact(t, n, func(tx *kv.Tx) error {
				for _, r := range []kv.Reader{tx, n.Reader(t.Context())} {
					if got, err := q.Get(r, ids[j.Value]); fmt.Sprint(got) != fmt.Sprint(j) {
						t.Errorf("got %+v and %v, want %+v", got, err, j)
					}
				}
				return nil
			})
			line := fmt.Sprint(j.Value, " ", j.State, " ", j.Tries, j.Error)
			for _, at := range []time.Time{j.Created, j.Due, j.Started, j.Finished} {
				line += fmt.Sprint(" ", int(max(at.Sub(began), -time.Second)/time.Second))
			}
			seen, f.After = append(seen, line), j.Cursor
			for _, method := range []func(*kv.Tx, string) error{q.Cancel, q.RunNow, q.Retry} {
				if err := steer(t, n, method, j.ID); !errors.Is(err, kv.ErrNotFound) {
					t.Errorf("got %v for steering a job that is %v", err, j.State)
				}
			}
		}
		if want := []string{"cancelled cancelled 0 0 1 -1 0", "returns done 1503 0 1 4 5",
			"commits done 0 0 1 1 2"}; !slices.Equal(seen, want) {
			t.Errorf("got %q, want %q", seen, want)
		}
		lane := list(t, n, q, Filter{})[0].Lane
		must(t, steer(t, n, q.Delete, ids["commits"]))
		if got := list(t, n, q, Filter{State: Done, Lane: lane}); len(got) != 1 ||
			len(list(t, n, q, Filter{Lane: "other"})) > 0 {
			t.Errorf("got %+v, or jobs of another lane", got)
		}
		time.Sleep(time.Minute)
		if left, err := n.Count(t.Context(), q.Prefix()); err != nil || left != 2 {
			t.Errorf("got %d keys and %v, want a lease and a counter", left, err)
		}
	})
}

func TestAFullStoreDrainsWithKeepDone(t *testing.T) {
	testkit.Slow(t)
	for _, callsDone := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 1 << 20})
			must(t, err)
			defer n.Close()
			q, jobs := New[string]("q", Options{KeepDone: time.Hour}), int64(-1)
			for ; err == nil; jobs++ {
				err = n.Transact(t.Context(), func(tx *kv.Tx) error {
					return q.Put(tx, strings.Repeat("x", 2000))
				})
			}
			var done atomic.Int64
			work(n, q, 4, func(ctx context.Context, j *Job[string]) (err error) {
				if callsDone {
					err = n.Transact(ctx, j.Done)
				}
				if err == nil {
					done.Add(1)
				}
				return err
			})
			within(t, time.Minute, "all jobs", func() bool { return done.Load() == jobs })
			if time.Sleep(time.Second); stats(t, n, q) != (Stats{Consumers: 1}) {
				t.Errorf("got %+v", stats(t, n, q))
			}
		})
	}
}
