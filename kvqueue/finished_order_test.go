package kvqueue

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/kvtest"
)

func TestFinishedJobsComeInTheOrderOfTheirEnd(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		floor := cluster.WithView(cluster.View{Version: 1, Level: feature.Floor})
		n := kvtest.NewGroup(t, 1, kvtest.WithCoordinator(floor)).Node(0)
		q, r := New[string]("q", Options{KeepDone: 7 * 24 * time.Hour}), n.Reader(t.Context())
		count := func(prefix string) int {
			keys, err := n.Count(t.Context(), q.store.Key(prefix))
			if err != nil {
				t.Fatal(err)
			}
			return keys
		}
		var ids []string
		cancel := func(v string, delay time.Duration, opts ...PutOption) {
			id := add(t, n, q, v, append(opts, Delay(delay))...).ID
			transact(t, n, func(tx *kv.Tx) error { return q.Cancel(tx, id) })
			ids = append(ids, id)
			time.Sleep(time.Hour)
		}
		cancel("first", time.Minute, Lane(7))
		cancel("second", time.Minute)
		if count("z/") != 2 || count("z/c/") != 2 {
			t.Error("got keys that a host of v0.6 would not find")
		}

		_, err := n.Coordinator().Propose(t.Context(), cluster.SetLevel{Level: cluster.MaxLevel})
		if err != nil {
			t.Fatal(err)
		}
		cancel("next month", 30*24*time.Hour, Lane(7))
		cancel("at once", 0, Lane(7))
		cancel("tomorrow", 24*time.Hour)
		n.Go(func(ctx context.Context) {
			_ = q.Work(ctx, n, 2, func(_ context.Context, j *Job[string]) error {
				time.Sleep(time.Minute)
				if j.Value == "second try" && j.Try == 1 {
					return errors.New("503")
				}
				return nil
			})
		})
		ids = append(ids, add(t, n, q, "second try").ID, add(t, n, q, "first try").ID)
		time.Sleep(time.Hour)
		if pointers := count("z/i/"); pointers != 4 {
			t.Errorf("got %d pointers, want none for a job that has succeeded at once", pointers)
		}

		for f, want := range map[Filter][]string{
			{}: {"tomorrow", "at once", "next month", "second", "first", "second try",
				"first try"},
			{Lane: 7}: {"at once", "next month", "first"},
		} {
			var got []string
			for range len(want) + 1 { // one at a time, to try each cursor
				for j, err := range q.List(r, f) {
					if err != nil {
						t.Fatal(err)
					}
					got, f.After = append(got, j.Value), j.Cursor
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		for _, id := range ids {
			if j, err := q.Get(r, id); err != nil || j.ID != id || j.Finished.IsZero() {
				t.Errorf("got %+v and %v", j, err)
			}
			transact(t, n, func(tx *kv.Tx) error { return q.Delete(tx, id) })
			if _, err := q.Get(r, id); !errors.Is(err, kv.ErrNotFound) {
				t.Errorf("got %v for a job that is deleted", err)
			}
		}
		if left := count("z/"); left != 0 {
			t.Errorf("got %d keys of deleted jobs", left)
		}
	})
}
