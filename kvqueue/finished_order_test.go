//go:build heavy

package kvqueue

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// storeAsAtLevel8 moves the record of a cancelled job to where it was kept below feature level 9:
// under the time in its ID, and without a pointer.
func storeAsAtLevel8(t *testing.T, n *kv.Node, q *Queue[string], id string) {
	const timeDigits, endDigits = 11, 17
	byEnd := q.store.Key("z/c-/")
	transact(t, n, func(tx *kv.Tx) error {
		items, err := kv.Collect(tx.Scan(q.store.Key("z/")))
		for _, it := range items {
			if !bytes.Contains(it.Key, []byte(id)) {
				continue
			}
			tx.Delete(it.Key)
			if place, isRecord := bytes.CutPrefix(it.Key, byEnd); isRecord {
				old := q.store.Key("z/c/" + id[:timeDigits] + string(place[endDigits:]))
				tx.Set(old, it.Value, kv.ExpireAt(it.ExpiresAt))
			}
		}
		return err
	})
}

func TestFinishedJobsComeInTheOrderOfTheirEnd(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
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
		for _, id := range ids {
			storeAsAtLevel8(t, n, q, id)
		}
		if count("z/") != 2 || count("z/c/") != 2 {
			t.Fatal("the records do not have the old form")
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
