//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/kvtest"
)

func TestBuildContinuesAndIsShared(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1, kvtest.Split(3))
		n := c.Node(0)
		must(t, put(t, n, New("users", userID), manyUsers(4*steps.Size)...))
		users := New("users", userID)
		ctx, crash := context.WithCancel(t.Context())
		defer crash()
		byAge := users.Index("age", func(u user) Key {
			if u.ID == "u00600" {
				crash()
			}
			return age(u)
		})
		if users.Prepare(ctx, n) == nil || countKeys(t, n, "kvtable/users/b/") != 1 {
			t.Fatal("the build was not interrupted, or has noted no progress")
		}
		_, err := byAge.List(n.Reader(t.Context()), Query{})
		is(t, err, ErrBuilding)
		var wg sync.WaitGroup
		for i := range c.Len() {
			wg.Go(func() {
				if err := users.Prepare(t.Context(), c.Node(i)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		count, err := byAge.Count(n.Reader(t.Context()), Query{})
		if count != 4*steps.Size || countKeys(t, n, "kvtable/users/b/") != 0 {
			t.Fatal(count, err)
		}
	})
}

// withoutSweeper prepares a table, and leaves its marks alone.
func withoutSweeper(t *testing.T, n *kv.Node, users *Table[user]) {
	users.core.Sweeping.Store(n, nil)
	must(t, users.Prepare(t.Context(), n))
	time.Sleep(time.Second)
	users.core.Sweeping.Delete(n)
}

func TestWritersThatLackAnIndex(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, users := New("users", userID), New("users", userID)
		byAge := users.Index("age", age)
		withoutSweeper(t, n, users)
		must(t, put(t, n, users, user{ID: "a", Age: 1}, user{ID: "b", Age: 2},
			user{ID: "c", Age: 3}, user{ID: "d", Age: 4}))
		must(t, put(t, n, old, user{ID: "a", Age: 9}, user{ID: "c", Age: 3}, user{ID: "e", Age: 0}))
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { return old.Delete(tx, K("d")) }))
		for limit := range 4 {
			lists(t, n, byAge, Query{Limit: limit}, "e", "b", "c", "a")
			lists(t, n, byAge, Query{Limit: limit, Reverse: true, To: K(9)}, "c", "b", "e")
		}

		must(t, put(t, n, old, manyUsers(table.MaxMarks)...))
		_, err := byAge.List(n.Reader(t.Context()), Query{})
		is(t, err, ErrBuilding)
		must(t, users.Prepare(t.Context(), n))
		time.Sleep(time.Second)
		must(t, put(t, n, old, user{ID: "b", Age: 200})) // this one needs no further call
		time.Sleep(time.Second)
		marks, entries := countKeys(t, n, "kvtable/users/m/"), countKeys(t, n, "kvtable/users/i/")
		if marks != 1 || entries != table.MaxMarks+4 {
			t.Fatalf("%d keys among the marks, and %d entries", marks, entries)
		}
		lists(t, n, byAge, Query{From: K(100)}, "b")
	})
}

func TestAnIndexBecomesUniqueAndIsDropped(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		without, plain, unique := New("users", userID), New("users", userID), New("users", userID)
		byEmail := plain.Index("email", email)
		unique.Unique("email", email)
		must(t, put(t, n, without, user{ID: "a", Email: "1"}, user{ID: "b", Email: "1"}))
		taken, _ := errors.AsType[*TakenError](unique.Prepare(ctx, n))
		if taken == nil || len(taken.Duplicates) != 1 || taken.Duplicates[0].IDs[1] != K("b") {
			t.Fatal(taken)
		}
		must(t, put(t, n, without, user{ID: "b", Email: "2"})) // nobody is refused yet
		must(t, unique.Prepare(ctx, n))
		is(t, put(t, n, without, user{ID: "c"}), ErrSchema)
		is(t, put(t, n, plain, user{ID: "c", Email: "2"}), ErrTaken)

		must(t, without.DropIndex(ctx, n, "email"))
		must(t, put(t, n, without, user{ID: "c", Email: "2"}))
		must(t, put(t, n, unique, user{ID: "d", Email: "2"}))
		_, err := byEmail.List(n.Reader(ctx), Query{})
		is(t, err, ErrBuilding)
		if left := countEntries(t, n); left > 0 {
			t.Errorf("%d entries are left", left)
		}
		must(t, plain.Prepare(ctx, n)) // a still has the keys of the dropped index
		lists(t, n, byEmail, Query{}, "a", "b", "c", "d")
	})
}

func TestChangedFunctionsAndRawWrites(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, ctx := New("users", userID), t.Context()
		byAge := users.Index("age", age)
		users.Unique("email", email)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, manyUsers(3)...))
		changed := New("users", userID)
		changed.Index("age", func(u user) Key { return K(-u.Age) })
		is(t, changed.Prepare(ctx, n), ErrSchema)
		is(t, New("users", email).Prepare(ctx, n), ErrSchema)

		l := users.core.Keys
		must(t, errors.Join(n.Delete(ctx, l.Entry("age", "!a0#", "u00000#")),
			n.Delete(ctx, l.Claim("email", "1@x#")), n.Delete(ctx, l.Schemas()[0]),
			n.Delete(ctx, l.Built("age")), n.Delete(ctx, l.Record("u00002#")),
			n.Set(ctx, l.Record("raw#"), []byte(`1 0 $ {"ID":"raw","Age":5}`))))
		for _, want := range []Report{{Records: 3, Repaired: 3, Removed: 3}, {Records: 3}} {
			if report, err := users.Check(ctx, n); report != want || err != nil {
				t.Fatal(report, err)
			}
		}
		lists(t, n, byAge, Query{}, "u00000", "u00001", "raw")
		is(t, put(t, n, users, user{ID: "x", Email: "1@x"}), ErrTaken)
		if copies := countKeys(t, n, "kvtable/users/s/"); copies != len(l.Schemas()) {
			t.Errorf("%d copies of the schema", copies)
		}
	})
}

func TestFailedBuildInTheBackgroundLeavesTheOldProgramWriting(t *testing.T) {
	for name, fails := range map[string]func(*Table[user]){
		"expiry": func(*Table[user]) {},
		"overflow": func(next *Table[user]) {
			next.Sum("huge", func(u user) (Key, int64) { return K(1), math.MaxInt64 / 2 })
		},
		"duplicates": func(next *Table[user]) { next.Unique("age", age) },
		"panic": func(next *Table[user]) {
			next.Index("tag", func(u user) Key { return K(u.Tags[0]) })
		},
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx, ends := t.Context(), time.Now().Add(time.Hour)
			old := New("users", userID, Options[user]{Expires: func(u user) time.Time {
				return map[bool]time.Time{true: ends}[u.Age < 0]
			}})
			next := New("users", userID)
			next.Sum("count", func(user) (Key, int64) { return K(1), 1 })
			fails(next)
			if name == "expiry" {
				must(t, put(t, n, old, user{ID: "trial", Age: -1}))
			}
			for _, x := range next.core.Indexes {
				must(t, indexing.Register(ctx, n, x))
			}
			for i := range 3 { // without marks, as if they were older than the indexes
				must(t, n.Set(ctx, old.core.Keys.Record(fmt.Sprint(i, "#")),
					fmt.Appendf(nil, `1 0 $ {"ID":"%d"}`, i)))
			}
			if err := deploy.CompleteAtLength(ctx, n, next.core, nil); !steps.IsFinal(err) {
				t.Fatalf("%s: got %v, want a failure", name, err)
			}
			must(t, put(t, n, old, user{ID: "later", Age: -1}))
			if left := countKeys(t, n, "kvtable/users/c/"); left > 0 {
				t.Errorf("%s: got %d counters, want none", name, left)
			}
		})
	}
}

func TestServiceStartsWhileAnIndexIsBuilt(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, old, users := t.Context(), New("users", userID), New("users", userID)
		old.Unique("email", email)
		must(t, old.Prepare(ctx, n))
		must(t, put(t, n, old, manyUsers(400)...))
		var slow atomic.Bool
		byEmail := users.Unique("email", email)
		byAge := users.Index("age", func(u user) Key {
			if u.ID == "u00300" && slow.Swap(false) {
				time.Sleep(time.Minute)
			}
			return age(u)
		})
		slow.Store(true)
		starting, cancel := context.WithTimeout(ctx, 2*deploy.BuildWait)
		must(t, users.PrepareInBackground(starting, n))
		cancel()
		must(t, put(t, n, users, user{ID: "a", Email: "a", Age: 200}))
		lists(t, n, byEmail, Query{Prefix: K("a")}, "a")
		_, err := byAge.List(n.Reader(ctx), Query{})
		is(t, err, ErrBuilding)
		time.Sleep(2 * time.Minute)
		lists(t, n, byAge, Query{From: K(100)}, "a")
		isSound(t, n, users, 401)

		// Writes rely on a unique index, so its failure is that of the call.
		unique := New("users", userID)
		unique.Unique("email", email)
		unique.Unique("age", age)
		is(t, unique.PrepareInBackground(ctx, n), ErrTaken)

		failing := New("users", userID)
		failing.Unique("email", email)
		byTag := failing.Index("tag", func(u user) Key {
			if u.ID == "u00300" {
				time.Sleep(2 * deploy.BuildWait)
				panic("no tag")
			}
			return Key{}
		})
		must(t, failing.PrepareInBackground(ctx, n))
		time.Sleep(time.Minute)
		_, err = byTag.List(n.Reader(ctx), Query{})
		if text := err.Error(); !strings.Contains(text, "has failed") ||
			strings.Contains(text, "no tag") {
			t.Errorf("got %v, want the failure, and its cause only in the log", err)
		}
	})
}
