//go:build heavy

package kvtable

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// These tests have programs that differ write one table.

type accountV0 struct{ ID, Email, Town string }
type accountV1 struct{ ID, Mail, Town string }

type withDefaults struct{ ID, Name string }

func (w *withDefaults) UnmarshalJSON(b []byte) error {
	type plain withDefaults
	*w = withDefaults{Name: "nobody"}
	return json.Unmarshal(b, (*plain)(w))
}

func erases[T any](t *testing.T, stored string, v T) {
	t.Run("", func(t *testing.T) { erasesIn(t, stored, v) })
}

func erasesIn[T any](t *testing.T, stored string, v T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		newer := New("u", func(json.RawMessage) Key { return K("a") })
		must(t, put(t, n, newer, json.RawMessage(stored)))
		err := put(t, n, New("u", func(T) Key { return K("a") }), v)
		got, _ := newer.Get(n.Reader(t.Context()), K("a"))
		if err == nil && !strings.Contains(string(got), "precious") {
			t.Errorf("%s became %s", stored, got)
		}
	})
}

func TestOldProgramKeepsTheKeysOfNewerRecords(t *testing.T) {
	for _, by := range []string{"sweeper", "Check"} {
		t.Run(by, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				old := New("a", func(a accountV0) Key { return K(a.ID) })
				old.Unique("email", func(a accountV0) Key { return K(a.Email) })
				if by == "sweeper" { // an index that the new program has stopped declaring
					old.Index("town", func(a accountV0) Key { return K(a.Town) })
				}
				must(t, old.Prepare(t.Context(), n))
				next := New("a", func(a accountV1) Key { return K(a.ID) },
					Options[accountV1]{Version: 1, Upgrade: func(int, []byte) (accountV1, error) {
						return accountV1{}, nil // the table has no older record
					}})
				byMail := next.Unique("email", func(a accountV1) Key { return K(a.Mail) })
				must(t, next.Prepare(t.Context(), n))
				must(t, put(t, n, next, accountV1{"ann", "a@x", "Rome"}))
				if time.Sleep(time.Second); by == "Check" {
					_, _ = old.Check(t.Context(), n)
				}
				if _, err := byMail.Get(n.Reader(t.Context()), K("a@x")); err != nil {
					t.Errorf("the index has lost ann: %v", err)
				}
				if err := next.Prepare(t.Context(), n); err != nil {
					t.Errorf("the new program cannot start again: %v", err)
				}
				is(t, put(t, n, next, accountV1{"bob", "a@x", "Oslo"}), ErrTaken)
			})
		})
	}
}

func TestNoFieldIsErasedInSilence(t *testing.T) {
	erases(t, `{"ID":"a","Name":"x","New":"precious"}`, withDefaults{"a", "y"})
	erases(t, `{"In":{"ID":"a","New":"precious"}}`, struct{ In withDefaults }{})
	erases(t, `{"Lines":["a","b","precious"]}`, struct{ Lines [2]string }{})
	erases(t, `{"URL":"precious","Url":"x"}`, struct{ Url string }{"x"})
}

func TestSweepPassesRecordsWithManyLongKeys(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next := New("u", userID), New("u", userID)
		byTag := next.Multi("tags", tags)
		must(t, indexing.Register(t.Context(), n, byTag.core)) // Prepare of a process that has ended since
		must(t, indexing.Complete(t.Context(), n, byTag.core))
		for i := range 240 {
			u := user{ID: fmt.Sprintf("a%03d", i)}
			must(t, put(t, n, old, u))
			for j := range 40 {
				u.Tags = append(u.Tags, fmt.Sprint(j, strings.Repeat("x", 1000)))
			}
			must(t, put(t, n, next, u)) // leaves the mark to the sweep
		}
		must(t, put(t, n, old, manyUsers(300)...))
		must(t, next.Prepare(t.Context(), n))
		time.Sleep(5 * time.Second)
		if _, err := byTag.List(n.Reader(t.Context()), Query{Limit: 1}); err != nil {
			t.Errorf("query: %v\nsweep: %v", err, indexing.Sweep(t.Context(), n, byTag.core))
		}
	})
}

func TestMarkedRecordThatDoesNotFitSparesOtherQueries(t *testing.T) {
	type before struct {
		Team, ID string
		Age      float64
	}
	type after struct {
		Team, ID string
		Age      int
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		next := New("u", func(u after) Key { return K(u.Team, u.ID) })
		byAge := next.Index("age", func(u after) Key { return K(u.Team, u.Age) })
		must(t, next.Prepare(t.Context(), n))
		must(t, put(t, n, next, after{"red", "ann", 3}))
		old := New("u", func(u before) Key { return K(u.Team, u.ID) })
		must(t, put(t, n, old, before{"blue", "bob", 1.5}))
		time.Sleep(time.Minute)
		_, err := byAge.List(n.Reader(t.Context()), Query{Prefix: K("red")})
		must(t, err)
	})
}

func TestDropIndexFailsARunningQuery(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("u", userID)
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, manyUsers(3000)...))
		count := 0
		for _, err := range byAge.All(n.Reader(t.Context()), Query{}) {
			if err != nil {
				return
			} else if count++; count == 1 {
				must(t, users.DropIndex(t.Context(), n, "age"))
			}
		}
		if count != 3000 {
			t.Errorf("%d of 3000 records, and no error", count)
		}
	})
}

func TestEntriesExpireWithAMarkedRecord(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		o := Options[user]{Expires: func(u user) (at time.Time) {
			if u.Email == "" {
				at = time.Unix(1, 0).AddDate(30, 0, 0).Add(time.Minute) // a minute into the bubble
			}
			return at
		}}
		old, next := New("u", userID, o), New("u", userID, o)
		byAge := next.Index("age", age)
		must(t, indexing.Register(t.Context(), n, byAge.core)) // Prepare of a process that is then rolled back
		must(t, indexing.Complete(t.Context(), n, byAge.core))
		must(t, put(t, n, next, user{ID: "a", Email: "e"}))
		must(t, put(t, n, old, user{ID: "a"}))
		time.Sleep(5 * time.Minute)
		must(t, next.Prepare(t.Context(), n))
		time.Sleep(5 * time.Minute)
		if r, i := countKeys(t, n, "kvtable/u/r/"), countKeys(t, n, "kvtable/u/i/"); r != i {
			t.Errorf("%d records, %d entries", r, i)
		}
	})
}

func TestMarkedRecordsThatCannotBeIndexed(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next, r := New("u", userID), New("u", userID), n.Reader(t.Context())
		byEmail := next.Index("email", func(u user) Key { return K(u.Email[:1], u.Email) })
		must(t, next.Prepare(t.Context(), n))
		must(t, put(t, n, old, user{ID: "a", Email: strings.Repeat("a", 10_000)},
			user{ID: "b", Email: "b"}))
		_, err := byEmail.List(r, Query{})
		is(t, err, kv.ErrTooLarge)
		lists(t, n, byEmail, Query{Prefix: K("b")}, "b")
		must(t, put(t, n, old, user{ID: "a"})) // the function panics, also in the sweep
		time.Sleep(5 * time.Second)
		if marks := countKeys(t, n, "kvtable/u/m/email/") - 1; marks != 1 {
			t.Errorf("%d marks", marks)
		}
	})
}

// A duplicate may be written just after Prepare has looked for them. A program that is rolled back
// must be able to start all the same.
func TestDuplicatesHoldUpNoOtherIndex(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), New("u", userID)
		users.Index("email", email)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{ID: "a", Email: "e"}, user{ID: "b", Email: "e"}))
		plain, err := steps.CurrentIndex(ctx, n, users.core, "email")
		unique := plain
		unique.Unique = true
		must(t, cmp.Or(err, steps.AdvanceIndex(ctx, n, users.core, plain, unique)))

		next := New("u", userID)
		next.Index("email", email)
		byAge := next.Index("age", age)
		must(t, next.Prepare(ctx, n))
		lists(t, n, byAge, Query{}, "a", "b")

		strict := New("u", userID)
		strict.Unique("email", email)
		is(t, strict.Prepare(ctx, n), ErrTaken)
	})
}
