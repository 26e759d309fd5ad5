//go:build heavy

package kvtable

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// listen reads a feed of users in the background. The result checks what has come since its last
// call, in any order.
func listen(
	t *testing.T, feed func(context.Context) iter.Seq2[Change[user], error],
) (hears func(want ...string)) {
	changes := make(chan string, 1000)
	go func() {
		for c, err := range feed(t.Context()) {
			switch {
			case err != nil:
				return
			case c.Deleted:
				changes <- fmt.Sprint("-", c.ID.Parts()[0])
			case !c.ID.IsZero():
				changes <- fmt.Sprint(c.Value.ID, c.Value.Age)
			}
		}
	}()
	synctest.Sleep(time.Second)
	return func(want ...string) {
		t.Helper()
		synctest.Sleep(5 * time.Second)
		var got []string
		for len(changes) > 0 {
			got = append(got, <-changes)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the feed has yielded %q, want %q", got, want)
		}
	}
}

func watchUsers(t *testing.T, n *kv.Node, users *Table[user]) (hears func(want ...string)) {
	return listen(t, func(ctx context.Context) iter.Seq2[Change[user], error] {
		return users.Watch(ctx, n, Key{}, kv.Now)
	})
}

func TestANewIndexIsNoChange(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next := New("users", userID), New("users", userID)
		byAge := next.Index("age", age)
		must(t, old.Prepare(t.Context(), n))
		must(t, put(t, n, old, user{ID: "a", Age: 1}, user{ID: "b", Age: 2}))
		follow := func(ctx context.Context) iter.Seq2[Change[user], error] {
			return old.Follow(ctx, n, Key{})
		}
		watch, follower := watchUsers(t, n, old), listen(t, follow)
		follower("a1", "b2")

		must(t, next.Prepare(t.Context(), n))
		watch()
		follower()

		// The old release leaves a mark, and the new one then indexes the record.
		must(t, put(t, n, old, user{ID: "c", Age: 3}))
		watch("c3")
		follower("c3")
		lists(t, n, byAge, Query{}, "a", "b", "c")
		listen(t, follow)("a1", "b2", "c3")

		must(t, put(t, n, next, user{ID: "a", Age: 1}, user{ID: "b", Age: 4}))
		watch("a1", "b4")
		loaded, err := next.Load(t.Context(), n, next.All(n.Reader(t.Context()), Query{}), Replace())
		if loaded != 0 || err != nil {
			t.Errorf("Load has written %d equal records, and returned %v", loaded, err)
		}
		watch()
	})
}

func TestProgressGoesOnWhileAnIndexIsBuilt(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next := New("users", userID), New("users", userID)
		next.Index("age", age)
		must(t, put(t, n, old, user{ID: "a", Age: 1}))
		from, err := n.Position(t.Context(), kv.AllGroups())
		must(t, err)
		must(t, next.Prepare(t.Context(), n))
		began := time.Now()
		for c, err := range old.Watch(t.Context(), n, Key{}, from, kv.Progress(time.Hour)) {
			must(t, err)
			if !c.ID.IsZero() || c.Position == from || time.Since(began) >= time.Hour {
				t.Errorf("got %+v after %v, want only a later position", c, time.Since(began))
			}
			break
		}
	})
}

func TestALongerExpiryIsNoChangeButAnExpiryIs(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		began := n.Now()
		keptFor := func(d time.Duration) *Table[user] {
			users := New("users", userID,
				Options[user]{Expires: func(user) time.Time { return began.Add(d) }})
			must(t, users.Prepare(t.Context(), n))
			return users
		}
		old := keptFor(30 * time.Minute)
		must(t, put(t, n, old, user{ID: "a", Age: 1}))
		watch := watchUsers(t, n, old)
		keptFor(time.Hour)
		synctest.Sleep(50 * time.Minute)
		must(t, second(old.Get(n.Reader(t.Context()), K("a"))))
		watch()
		synctest.Sleep(10 * time.Minute)
		watch("-a")
	})
}

func TestAMigrationsWritesAreChanges(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next := New("users", userID), New("users", userID)
		next.Index("age", age)
		NewMigration("fill-age", next, func(tx *kv.Tx, u user) error {
			if u.Age != 0 {
				return nil
			}
			u.Age = 18
			return next.Put(tx, u)
		})
		must(t, put(t, n, old, user{ID: "a"}, user{ID: "b", Age: 2}))
		watch := watchUsers(t, n, old)
		must(t, next.Prepare(t.Context(), n))
		synctest.Sleep(2 * time.Minute)
		watch("a18")

		// A tool without the migration leaves markers, which the catch-up removes.
		must(t, put(t, n, old, user{ID: "c"}, user{ID: "d", Age: 4}))
		synctest.Sleep(2 * time.Minute)
		watch("c0", "c18", "d4")
		if left := countKeys(t, n, next.core.Keys.AllMarkers()); left != 0 {
			t.Errorf("%d markers are left", left)
		}
	})
}

func TestMaintenanceHidesNoChangeOfItsOwnTransaction(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		must(t, put(t, n, users, user{ID: "a", Age: 1}))
		watch := watchUsers(t, n, users)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			for _, id := range []string{"a", "b"} {
				must(t, users.Put(tx, user{ID: id, Age: 2}))
				rec, s, err := users.core.ReadToWrite(tx, K(id).core(), new(format.Record))
				must(t, err)
				must(t, users.core.Reindex(tx, s, rec, ""))
			}
			return nil
		}))
		watch("a2", "b2")
	})
}
