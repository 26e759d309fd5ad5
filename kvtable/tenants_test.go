//go:build heavy

package kvtable

import (
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

// These tests have the ways in which a call could show or change what is another tenant's.

func TestRangeThatLeavesItsTenantIsRefused(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, r, users := t.Context(), n.Reader(t.Context()), tenants(partitioned)
		byID := users.Index("id", tenantAndID)
		sums := users.Sum("sums", func(u user) (Key, int64) { return tenantAndID(u), 1 })
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{ID: "a", Email: "blue"}, user{ID: "b", Email: "green"},
			user{ID: "c", Email: "red"}))
		mid := K("green", "b")
		slips := []Query{{Prefix: K("green"), From: K("b")}, {Prefix: K("green"), To: K("h")}}
		if partitioned {
			slips = append(slips, Query{From: mid}, Query{To: mid}, Query{Since: mid},
				Query{Until: mid}, Query{From: mid, Since: K("a")}, Query{To: mid, StartsWith: "g"})
		}
		for _, q := range slips {
			_, err := users.List(r, q)
			is(t, err, kv.ErrInvalid)
			_, err = byID.Count(r, q)
			is(t, err, kv.ErrInvalid)
			_, err = byID.DeleteAll(ctx, n, q)
			is(t, err, kv.ErrInvalid)
			for _, err = range sums.All(r, q) {
			}
			is(t, err, kv.ErrInvalid)
		}
		lists(t, n, users, Query{From: K("c"), Limit: 1}, "b", "c")
		lists(t, n, users, Query{From: mid, To: K("s")}, "b", "c")
		lists(t, n, users, Query{Prefix: K("green"), From: mid}, "b")
	})
}

func TestOnlyTheOperatorLearnsWhoHasAKey(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		users.Unique("email", email)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{ID: "patient", Email: "a@x"}, user{ID: "b"}))
		err := put(t, n, users, user{ID: "c", Email: "a@x"})
		if e, _ := errors.AsType[*TakenError](err); e.Duplicates[0].IDs[0] != K("patient") ||
			strings.Contains(err.Error(), "patient") || !strings.Contains(err.Error(), "a@x") {
			t.Errorf("a write got %v, want the key in the text, and the record only in the fields", err)
		}
		next := New("users", userID)
		next.Unique("email", email)
		next.Unique("age", age)
		if err := next.Prepare(t.Context(), n); !strings.Contains(err.Error(), "patient") {
			t.Errorf("Prepare got %v, want the records", err)
		}
	})
}
