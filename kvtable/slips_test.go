//go:build heavy

package kvtable

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// These tests have calls that compile and look right.

func TestPartOfTheWrongTypeIsRefused(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, r, red, noon := t.Context(), n.Reader(t.Context()), K("red"), time.Unix(43200, 0)
		declare := func() (*Table[user], *Index[user], *Sum[user]) {
			users := tenants(partitioned)
			made := func(u user) Key { return K(u.Email, time.Unix(int64(u.Age), 0)) }
			return users, users.Index("made", made),
				users.Sum("prices", func(u user) (Key, int64) { return K(float64(u.Age)), 1 })
		}
		users, byMade, _ := declare()
		must(t, users.Prepare(ctx, n))
		lists(t, n, byMade, Query{Prefix: red, Until: K(5)}) // no key says otherwise yet
		must(t, put(t, n, users, user{"a", "red", 1, nil}, user{"b", "red", 50000, nil}))
		for q, right := range map[Query]string{
			{Prefix: red, Until: K(noon.Unix())}:         "time.Time",
			{Prefix: red, Since: K("1970-01-01")}:        "time.Time",
			{Prefix: red, StartsWith: "1970"}:            "time.Time",
			{From: red, To: K(red, noon.Unix(), 1)}:      "time.Time",
			{To: K(noon)}:                                "string",
			{Since: K(true), Until: K([16]byte{}, noon)}: "string",
		} {
			_, fresh, _ := declare()
			for _, x := range []*Index[user]{fresh, byMade} {
				_, listErr := x.List(r, q)
				_, countErr := x.Count(r, q)
				_, deleteErr := x.DeleteAll(ctx, n, q)
				for _, err := range []error{listErr, countErr, deleteErr} {
					if !errors.Is(err, kv.ErrInvalid) ||
						!strings.Contains(err.Error(), "have "+right) {
						t.Errorf("%+v got %v, want the type %s", q, err, right)
					}
				}
			}
		}
		_, err := byMade.List(r, Query{Prefix: red, From: K(noon)}) // From is a whole key
		is(t, err, kv.ErrInvalid)
		for _, prefix := range []Key{K(7), K(red, 7)} {
			_, err = users.DeleteAll(ctx, n, Query{Prefix: prefix})
			is(t, err, kv.ErrInvalid)
		}
		_, _, prices := declare()
		for _, err = range prices.All(r, Query{Since: K(10)}) {
		}
		is(t, err, kv.ErrInvalid)

		// What is right, or meant, passes.
		lists(t, n, byMade, Query{Prefix: red, Until: K(noon)}, "a")
		lists(t, n, byMade, Query{Prefix: red, Until: K(5), AnyType: true}, "a", "b")
		lists(t, n, byMade, Query{Prefix: K("blue"), Until: K(5)})
		lists(t, n, byMade, Query{Prefix: red, Since: K(noon, "a part that no key has")}, "b")
		deleted, err := users.DeleteAll(ctx, n, Query{Prefix: K("blue", "7")})
		if deleted > 0 || err != nil {
			t.Errorf("got %d deleted, %v", deleted, err)
		}
	})
}

func TestTypesAreProbedOnceAndWithoutConflict(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), New("users", func(u user) Key { return K(u.Age) })
		mixed := users.Index("mixed", func(u user) Key {
			return map[bool]Key{true: K(u.Age), false: K(u.ID)}[u.ID == ""]
		})
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{ID: "a", Age: 1}, user{Age: 50}))
		lists(t, n, mixed, Query{From: K(1.5)}, "a")

		runs := 0
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			_, err := users.List(tx, Query{From: K(40)})
			if tx.Set([]byte("other"), nil); runs == 0 {
				must(t, put(t, n, users, user{Age: 0})) // where the probe has looked
			}
			runs++
			return err
		}))
		r := &countingReader{Reader: n.Reader(ctx)}
		if _, err := users.List(r, Query{From: K(40)}); runs != 1 || r.requests != 1 {
			t.Errorf("got %d runs and %d requests (%v), want 1 and 1", runs, r.requests, err)
		}
	})
}

func TestLoopEndsAtTheLastKeyOfItsStart(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		const records = 300 // more than a page of a scan
		users := New("users", age, Options[user]{Partitioned: partitioned})
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), n))
		var all []user
		for i := range records {
			all = append(all, user{Age: i})
		}
		must(t, put(t, n, users, all...))
		// The index is read in longer pages, so its loop comes when the table has grown.
		for round, step := range []int{records, -2 * records, 4 * records} {
			loop, visits := users.All, 0
			if round == 2 {
				loop = byAge.All
			}
			for u, err := range loop(n.Reader(t.Context()), Query{Reverse: step < 0}) {
				u.Age += step
				must(t, errors.Join(err, put(t, n, users, u)))
				if visits++; visits > records<<round {
					break
				}
			}
			if visits != records<<round {
				t.Fatalf("round %d got %d visits, want %d", round, visits, records<<round)
			}
		}
	})
}

func TestPageDoesNotLookUpRecordsThatExpiredAWhileAgo(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		began := time.Now()
		users := New("users", userID, Options[user]{Expires: func(u user) time.Time {
			return began.Add(time.Duration(1+u.Age/89*100) * time.Second)
		}})
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, manyUsers(90)...))
		time.Sleep(3 * time.Second)
		r := &countingReader{Reader: n.Reader(t.Context())}
		if page, err := byAge.List(r, Query{}); len(page.Items) != 1 || r.keys > 5 {
			t.Errorf("got %d records for %d keys (%v), want 1 for a few",
				len(page.Items), r.keys, err)
		}
	})
}

func TestPointersInKeys(t *testing.T) {
	type card struct {
		ID    *int
		Email *string
	}
	if K(new(7), new(new("a")), new(K(true))) != K(7, "a", true) {
		t.Error("a pointer gives the wrong part")
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, cards := t.Context(), New("cards", func(c card) Key { return K(c.ID) })
		byEmail := cards.Unique("email", func(c card) Key { return K("red", c.Email) })
		must(t, cards.Prepare(ctx, n))
		must(t, put(t, n, cards, card{ID: new(1)}, card{ID: new(2)}, card{new(3), new("a")}))
		is(t, put(t, n, cards, card{}), kv.ErrInvalid)
		if count, err := byEmail.Count(n.Reader(ctx), Query{}); count != 1 {
			t.Errorf("got %d records, %v; want 1", count, err)
		}
		_, err := byEmail.DeleteAll(ctx, n, Query{Prefix: K("red"), Until: K(K(card{}.Email), 1)})
		is(t, err, kv.ErrInvalid)
	})
}

func TestUpdate(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, own := New("users", userID), errors.New("not now")
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{ID: "a", Age: 1}))
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			_, err := users.Update(tx, K("b"), func(*user) error { return own })
			is(t, err, kv.ErrNotFound)
			_, err = users.Update(tx, K("a"), func(u *user) error { u.Age = 9; return own })
			is(t, err, own)
			_, err = users.Update(tx, K("a"), func(u *user) error { u.ID = "b"; return nil })
			is(t, err, kv.ErrInvalid)
			u, err := users.Update(tx, K("a"), func(u *user) error { u.Age++; return nil })
			if u.Age != 2 {
				t.Errorf("got %v, want the age 2", u)
			}
			return err
		}))
		lists(t, n, users, Query{}, "a")
		lists(t, n, byAge, Query{Prefix: K(2)}, "a")
	})
}

func TestAnIndexStopsBeingUnique(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, unique, plain := t.Context(), New("users", userID), New("users", userID)
		unique.Unique("email", email)
		byEmail := plain.Index("email", email)
		must(t, unique.Prepare(ctx, n))
		must(t, put(t, n, unique, user{ID: "a", Email: "1"}, user{ID: "b", Email: "2"}))
		must(t, plain.Prepare(ctx, n))
		err := put(t, n, plain, user{ID: "c", Email: "1"})
		if is(t, err, ErrTaken); !strings.Contains(err.Error(), "DropUnique") {
			t.Errorf("got %v, want the remedy in it", err)
		}
		must(t, plain.DropUnique(ctx, n, "email"))
		must(t, put(t, n, plain, user{ID: "c", Email: "1"}, user{ID: "b", Email: "2", Age: 1}))
		lists(t, n, byEmail, Query{}, "a", "c", "b")

		is(t, unique.Prepare(ctx, n), ErrTaken)
		must(t, put(t, n, plain, user{ID: "c", Email: "3"}))
		must(t, unique.Prepare(ctx, n))
		for _, taken := range []string{"1", "2", "3"} {
			is(t, put(t, n, plain, user{ID: "d", Email: taken}), ErrTaken)
		}
	})
}

func TestIndexCountsByTheClustersTime(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.ShiftClock(0, 10*time.Minute) // so the third host, whose clock is time.Now, is slow
		c.ShiftClock(1, 10*time.Minute)
		time.Sleep(15 * time.Second)
		n := c.Node(2)
		for after, want := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
			if table.IsExpiring(n.Reader(t.Context()), kv.Item{ExpiresAt: n.Now().Add(after)}) != want {
				t.Errorf("an entry that expires in %v: want %t", after, want)
			}
		}
	})
}
