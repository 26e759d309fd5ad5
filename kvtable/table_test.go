//go:build heavy

package kvtable

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestWritesKeepTheIndexes(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, ctx := New("users", userID), t.Context()
		byEmail, byAge, byTag := users.Unique("email", email), users.Index("age", age),
			users.Multi("tags", tags)
		is(t, put(t, n, users, user{ID: "a"}), ErrBuilding)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{"b", "b@x", 30, []string{"x", "y", "x"}},
			user{"a", "a@x", 30, []string{"y"}}, user{ID: "c", Age: 7}, user{ID: "d", Age: 100}))
		lists(t, n, byAge, Query{Limit: 1}, "c", "a", "b", "d")
		lists(t, n, byTag, Query{Limit: 2}, "b", "a", "b")
		lists(t, n, byEmail, Query{}, "a", "b")

		// What fails leaves nothing in the transaction, which goes on.
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			room := tx.Room().Writes
			is(t, users.Insert(tx, user{ID: "a"}), ErrExists)
			is(t, users.Put(tx, user{ID: "c", Email: "a@x", Age: 8}), ErrTaken)
			is(t, users.Put(tx, user{ID: "c\xff"}), kv.ErrInvalid)
			is(t, users.Put(tx, user{ID: "c", Tags: []string{"\xff"}}), kv.ErrInvalid)
			is(t, users.Put(tx, user{ID: strings.Repeat("c", MaxKeySize)}), kv.ErrTooLarge)
			long := strings.Repeat("c", MaxKeySize)
			is(t, users.Put(tx, user{ID: "c", Email: long}), kv.ErrTooLarge)
			if tx.Room().Writes != room {
				t.Error("a call that failed has written")
			}
			return errors.Join(users.Delete(tx, K("a")), users.Delete(tx, K("nobody")),
				users.Put(tx, user{ID: "b", Email: "a@x", Age: 1}),
				users.Insert(tx, user{ID: "e", Email: "b@x", Age: 30}))
		}))
		lists(t, n, byAge, Query{}, "b", "c", "e", "d")
		lists(t, n, byTag, Query{})
		if u, err := byEmail.Get(n.Reader(ctx), K("a@x")); u.ID != "b" {
			t.Error(u, err)
		}
		if u, err := byAge.Get(n.Reader(ctx), K(30)); u.ID != "e" {
			t.Error(u, err)
		}
		_, err := users.Get(n.Reader(ctx), K("a"))
		is(t, err, kv.ErrNotFound)
		if got := countEntries(t, n); got != 8 {
			t.Errorf("%d entries and claims, want 8", got)
		}
	})
}

func TestQueriesStayInTheirBounds(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		x := users.Index("x", func(u user) Key { return K(u.Email, u.Age) })
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{"0", "an", 1, nil}, user{"1", "ann", 1, nil},
			user{"2", "ann", 2, nil}, user{"3", "ann", 2, nil}, user{"4", "ann", 10, nil},
			user{"5", "anna", 0, nil}))
		ann := K("ann")
		lists(t, n, x, Query{Prefix: ann, Limit: 2}, "1", "2", "3", "4")
		lists(t, n, x, Query{Prefix: ann, From: K(ann, 2), To: K(ann, 10), Limit: 1}, "2", "3")
		lists(t, n, x, Query{From: K(ann, 2), To: K(ann, 10), Reverse: true, Limit: 1}, "3", "2")
		lists(t, n, x, Query{From: K("b"), To: K("a")})
		lists(t, n, users, Query{From: K("2"), To: K("5"), Reverse: true, Limit: 2}, "4", "3", "2")
		forge := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
		lists(t, n, x, Query{Prefix: ann, After: forge("\x00#")}, "1", "2", "3", "4")
		lists(t, n, x, Query{Prefix: ann, After: forge("\xff#"), Reverse: true}, "4", "3", "2", "1")
		r := n.Reader(t.Context())
		for q, want := range map[Query]error{
			{After: "?"}: kv.ErrInvalid, {Limit: -1}: kv.ErrInvalid,
			{Limit: MaxLimit + 1}:               kv.ErrTooLarge,
			{After: strings.Repeat("A", 1<<20)}: kv.ErrTooLarge,
		} {
			_, err := x.List(r, q)
			is(t, err, want)
		}
		inIndex, err := x.Count(r, Query{Prefix: ann})
		inTable, err2 := users.Count(r, Query{Limit: 5})
		if inIndex != 4 || inTable != 5 {
			t.Error(inIndex, err, inTable, err2)
		}
	})
}

func TestPageOfTheLargestRecords(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, large := New("users", userID), strings.Repeat("x", MaxRecordSize-100)
		var want []string
		for _, u := range manyUsers(66) {
			must(t, put(t, n, users, user{ID: u.ID, Email: large}))
			want = append(want, u.ID)
		}
		is(t, put(t, n, users, user{ID: "a", Email: large + large}), kv.ErrTooLarge)
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), n))
		lists(t, n, byAge, Query{Limit: 63}, want...)
		all, err := kv.Collect(byAge.All(n.Reader(t.Context()), Query{}))
		if err != nil || len(all) != len(want) {
			t.Errorf("All yields %d records and %v, want %d", len(all), err, len(want))
		}
	})
}

func TestNothingUnknownIsErased(t *testing.T) {
	type place struct{ City string }
	type older struct {
		ID   string
		Home *place `json:",omitempty"`
	}
	type newer struct {
		ID, Phone string
		Home      map[string]string
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		id := func(v older) Key { return K(v.ID) }
		old, now := New("t", id), New("t", func(v newer) Key { return K(v.ID) })
		must(t, put(t, n, now, newer{"top", "123", map[string]string{"City": "Oslo"}},
			newer{"deep", "", map[string]string{"Street": "Main"}}))
		must(t, put(t, n, old, older{"top", &place{"Rome"}}))
		if v, err := now.Get(n.Reader(t.Context()), K("top")); v.Phone != "123" ||
			v.Home["City"] != "Rome" {
			t.Error(v, err)
		}
		is(t, put(t, n, old, older{ID: "deep"}), ErrSchema)
		must(t, put(t, n, New("t", id, Options[older]{Version: 1}), older{ID: "deep"}))
		is(t, put(t, n, old, older{ID: "deep"}), ErrSchema)
	})
}

type textCodec struct{}

func (textCodec) Encode(u user) ([]byte, error) { return fmt.Append(nil, u.ID, " ", u.Age), nil }

func (textCodec) Decode(b []byte) (u user, err error) {
	_, err = fmt.Sscan(string(b), &u.ID, &u.Age)
	return u, err
}

// rewriteAll stores all records in the table's version, as the manual says.
func rewriteAll[T any](t *testing.T, n *kv.Node, table *Table[T]) {
	t.Helper()
	m := NewMigration("rewrite", table, table.Put)
	must(t, table.Prepare(t.Context(), n))
	for range 600 {
		done, err := m.Done(n.Reader(t.Context()))
		must(t, err)
		if done {
			return
		}
		time.Sleep(time.Second)
	}
	t.Fatal("the migration is not done")
}

func TestVersions(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		asText := New("users", userID, Options[user]{Codec: textCodec{}})
		must(t, put(t, n, asText, manyUsers(300)...))
		_, err := New("users", userID).Get(n.Reader(ctx), K("u00007"))
		is(t, err, ErrSchema)
		users := New("users", userID, Options[user]{Version: 1,
			Upgrade: func(_ int, data []byte) (user, error) { return textCodec{}.Decode(data) }})
		if u, err := users.Get(n.Reader(ctx), K("u00007")); u.Age != 7 {
			t.Fatal(u, err)
		}
		rewriteAll(t, n, users)
		if u, err := New("users", userID).Get(n.Reader(ctx), K("u00007")); u.Age != 7 {
			t.Fatal(u, err)
		}
	})
}

func TestExpiry(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		began := time.Now()
		users := New("users", userID, Options[user]{Expires: func(u user) time.Time {
			return began.Add(time.Duration(u.Age) * time.Second)
		}})
		byEmail := users.Unique("email", email)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{"a", "1", 5, nil}, user{"b", "2", 5, nil},
			user{"c", "3", 5, nil}, user{"d", "4", 5, nil}, user{"e", "5", 200, nil},
			user{"d", "4", 200, nil}))
		lacking := New("users", userID) // a program without the option changes no such record
		lacking.Unique("email", email)
		is(t, put(t, n, lacking, user{"c", "3", 5, nil}), ErrSchema)
		is(t, put(t, n, lacking, user{"c", "3", 5, []string{"changed"}}), ErrSchema)
		time.Sleep(6 * time.Second)
		lists(t, n, byEmail, Query{Limit: 1}, "d", "e")
		_, err := byEmail.Get(n.Reader(t.Context()), K("1"))
		is(t, err, kv.ErrNotFound)
		must(t, put(t, n, users, user{"a", "6", 200, nil}, user{"f", "1", 200, nil}))
		time.Sleep(2 * time.Minute)
		lists(t, n, byEmail, Query{}, "f", "d", "e", "a")
		time.Sleep(3 * time.Minute)
		if left := countEntries(t, n); left > 0 {
			t.Errorf("%d entries are left", left)
		}
	})
}

func TestDeleteAll(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, ctx := New("users", userID), t.Context()
		byAge := users.Index("age", age)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, manyUsers(900)...))
		_, err := users.DeleteAll(ctx, n, Query{})
		is(t, err, kv.ErrInvalid)
		young, err := byAge.DeleteAll(ctx, n, Query{To: K(30)})
		some, err2 := users.DeleteAll(ctx, n, Query{From: K("u00450"), Limit: 130})
		rest, err3 := users.DeleteAll(ctx, n, Query{From: K("u00450")})
		must(t, errors.Join(err, err2, err3))
		left := countKeys(t, n, "kvtable/users/i/")
		if young != 300 || some != 130 || rest != 170 || left != 300 {
			t.Fatal(young, some, rest, left)
		}
	})
}

func TestChanges(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, ctx := New("users", func(u user) Key { return K(u.Email, u.ID) }), t.Context()
		must(t, put(t, n, users, user{ID: "a", Email: "x"}, user{ID: "b", Email: "xx"}))
		var seen []string
		var at kv.Position
		for c, err := range users.Follow(ctx, n, K("x")) {
			must(t, err)
			if seen, at = append(seen, c.Value.ID), c.Position; c.Complete {
				break
			}
		}
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return users.Delete(tx, K("x", "a")) }))
		for c, err := range users.Watch(ctx, n, K("x"), at) {
			if !c.Deleted || c.ID != K("x", "a") || fmt.Sprint(seen) != "[ a ]" {
				t.Error(c, err, seen)
			}
			break
		}
	})
}

func TestRecordIsGoneAtItsExpiry(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		end := time.Now().Add(1500 * time.Microsecond)
		users := New("u", userID, Options[user]{Expires: func(user) time.Time { return end }})
		must(t, put(t, n, users, user{ID: "a"}))
		time.Sleep(time.Until(end))
		_, err := users.Get(n.Reader(t.Context()), K("a"))
		is(t, err, kv.ErrNotFound)
	})
}

func TestDeleteAllRefusesABoundWithoutThePrefix(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		_, err := New("u", userID).DeleteAll(t.Context(), n, Query{Prefix: K("e"), From: K(7)})
		is(t, err, kv.ErrInvalid)
	})
}
