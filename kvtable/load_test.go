//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/kvtest"
)

func rowsOf[T any](values ...T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, v := range values {
			if !yield(v, nil) {
				return
			}
		}
	}
}

func isSound[T any](t *testing.T, n *kv.Node, table *Table[T], records int) {
	t.Helper()
	if got, err := table.Check(t.Context(), n); got != (Report{Records: records}) || err != nil {
		t.Fatalf("Check got %+v, %v; want %d sound records", got, err, records)
	}
}

func TestLoadOutlastsAFailoverAndCanBeRepeated(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx, users := kvtest.NewGroup(t, 3), t.Context(), New("users", userID)
		users.Unique("email", email)
		ages := users.Sum("ages", func(user) (Key, int64) { return K("all"), 2 })
		n, all := c.Node((c.Primary()+1)%3), manyUsers(steps.LoadSize+200)
		must(t, users.Prepare(ctx, n))
		count, err := users.Load(ctx, n, func(yield func(user, error) bool) {
			for i, u := range all {
				if i == steps.LoadSize-1 {
					c.Kill(c.Primary())
				}
				if !yield(u, nil) {
					return
				}
			}
		})
		if count != len(all) || err != nil {
			t.Fatalf("got %d, %v; want %d", count, err, len(all))
		}
		first, _ := n.Lookup(ctx, users.core.Keys.Record("u00000#"))
		all[1].Age = 77
		count, err = users.Load(ctx, n, rowsOf(all[:10]...), Replace())
		again, _ := n.Lookup(ctx, first.Key)
		changed, _ := users.Get(n.Reader(ctx), K("u00001"))
		if count != 1 || err != nil || again.Version != first.Version || changed.Age != 77 {
			t.Errorf("got %d, %v, %v; want only the changed record written", count, err, changed)
		}
		hasTotals(t, n.Reader(ctx), ages, Query{}, Total{K("all"), 1200, 2400})
	})
}

func TestLoadNamesTheRowThatItRefuses(t *testing.T) {
	broken := errors.New("the file is torn")
	for want, bad := range map[error]user{ErrTaken: {ID: "bad", Email: "3@x"},
		kv.ErrInvalid: {ID: "bad", Email: "\xff"}, kv.ErrOverflow: {ID: "bad", Age: math.MaxInt64},
		kv.ErrTooLarge: {ID: "bad", Email: strings.Repeat("x", MaxKeySize)}, broken: {}} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			users := New("users", userID)
			users.Unique("email", email)
			users.Sum("ages", func(u user) (Key, int64) { return K("all"), int64(u.Age) })
			_, err := users.Load(t.Context(), n, rowsOf(user{ID: "early"}))
			is(t, err, ErrBuilding)
			must(t, users.Prepare(t.Context(), n))
			count, err := users.Load(t.Context(), n, func(yield func(user, error) bool) {
				for i, u := range slices.Insert(manyUsers(30), 20, bad) {
					if !yield(u, map[bool]error{true: broken}[i == 20 && want == broken]) {
						return
					}
				}
			})
			if is(t, err, want); count != 20 || !strings.Contains(err.Error(), "row 21") ||
				want != broken && !strings.Contains(err.Error(), `ID ("bad")`) {
				t.Errorf("got %d, %v; want 20, and the row by its number and ID", count, err)
			}
			isSound(t, n, users, 20)
		})
	}
}

func TestLoadTakesRowsThatShareMemoryOrAnIDOrHaveManyKeys(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		users := New("users", userID, Options[user]{Partitioned: partitioned})
		byTag := users.Multi("tags", tags)
		must(t, users.Prepare(t.Context(), n))
		count, err := users.Load(t.Context(), n, func(yield func(user, error) bool) {
			shared := make([]string, 200)
			for i := range 45 {
				for j := range shared {
					shared[j] = fmt.Sprint(i, "-", j)
				}
				yield(user{ID: fmt.Sprint(i / 3), Tags: shared}, nil)
			}
		}, Replace())
		if count != 45 || err != nil {
			t.Fatalf("got %d, %v; want 45", count, err)
		}
		lists(t, n, byTag, Query{Prefix: K("4-0")})
		lists(t, n, byTag, Query{Prefix: K("5-0")}, "1")
		isSound(t, n, users, 15)
	})
}

func TestLoadReplacesNothingAndCountsWhatItHasWritten(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), New("users", userID)
		must(t, put(t, n, users, user{ID: "changed", Age: 500}, user{ID: "same", Age: 1}))
		rows := rowsOf(user{ID: "changed"}, user{ID: "same", Age: 1}, user{ID: "new"},
			user{ID: "new"}, user{ID: "new", Age: 2}, user{ID: "last"})
		for _, want := range []int{2, 0} {
			count, err := users.Load(ctx, n, rows)
			is(t, err, ErrExists)
			if e, _ := errors.AsType[*ExistsError](err); count != want || e.Count != 2 ||
				!slices.Equal(e.IDs, []Key{K("changed"), K("new")}) {
				t.Errorf("got %d, %v; want %d, and two rows that differ", count, err, want)
			}
		}
		selects(t, n.Reader(ctx), users.Where(func(u user) bool { return u.Age%500 == 0 }), Query{},
			"changed", "last", "new")
		if u, err := users.Get(n.Reader(ctx), K("changed")); u.Age != 500 {
			t.Errorf("got %v, %v; want the change kept", u, err)
		}

		next := New("users", userID, Options[user]{Version: 1,
			Upgrade: func(int, []byte) (user, error) { return user{ID: "same", Age: 12}, nil }})
		if count, err := next.Load(ctx, n, rowsOf(user{ID: "same", Age: 12})); count > 0 || err != nil {
			t.Errorf("a row that equals the upgraded record got %d, %v", count, err)
		}
	})
}

func TestErrorTellsOfEarlierSteps(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		for _, before := range []int{0, 3} {
			_, err := users.Load(t.Context(), n, func(yield func(user, error) bool) {
				rowsOf(manyUsers(before)...)(yield)
				yield(user{}, kv.ErrNoOwner)
			})
			if !kv.Retryable(err) || errors.Is(err, kverr.ErrAfterSteps) != (before > 0) {
				t.Errorf("after %d rows: got %v", before, err)
			}
		}

		failures := []error{kv.ErrUnconfirmed, kv.ErrClosed}
		is(t, steps.Persist(t.Context(), func() error {
			defer func() { failures = failures[1:] }()
			return failures[0]
		}), kverr.ErrAfterSteps)
	})
}

func TestLoadLogsItsProgress(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var log strings.Builder
		n, err := kv.Open(t.Context(),
			kv.Options{Logger: kv.SlogLogger(slog.New(slog.NewTextHandler(&log, nil)))})
		must(t, err)
		_, err = New("users", userID).Load(t.Context(), n, func(yield func(user, error) bool) {
			time.Sleep(steps.ProgressEvery)
			yield(user{ID: "a"}, nil)
		})
		must(t, errors.Join(err, n.Close()))
		if want := "table=users work=Load records=1"; strings.Count(log.String(), want) != 2 {
			t.Errorf("got the log %s, want %s twice", &log, want)
		}
	})
}
