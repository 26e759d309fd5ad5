//go:build heavy

package kvtable

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// In these tests, a user's Email is its tenant.
func tenantAndID(u user) Key  { return K(u.Email, u.ID) }
func tenantAndAge(u user) Key { return K(u.Email, u.Age) }

func agesOfTenant(u user) (Key, int64) { return K(u.Email), int64(u.Age) }

func tenants(partitioned bool) *Table[user] {
	return New("users", tenantAndID, Options[user]{Partitioned: partitioned})
}

// inBothLayouts runs f on a standalone node, for a table that is partitioned and one that is not.
func inBothLayouts(t *testing.T, f func(t *testing.T, n *kv.Node, partitioned bool)) {
	for _, partitioned := range []bool{false, true} {
		t.Run(fmt.Sprint("partitioned=", partitioned), func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) { f(t, n, partitioned) })
		})
	}
}

// messages returns how many frames the nodes send for f.
func messages(c *kvtest.Cluster, f func()) int {
	var frames atomic.Int64
	time.Sleep(time.Millisecond)
	c.Network.Intercept(
		func(_, _ cluster.NodeID, _ transport.Protocol, _ *transport.Frame) transport.Verdict {
			frames.Add(1)
			return transport.Pass
		})
	f()
	time.Sleep(time.Millisecond)
	return int(frames.Load())
}

// tenantCost returns the most messages that an insert and a page of a tenant take, through a
// replica.
func tenantCost(t *testing.T, groups int, partitioned bool) (insert, page int) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, users := kvtest.NewGroup(t, 2, kvtest.Split(groups)), tenants(partitioned)
		byAge, n := users.Index("age", tenantAndAge), c.Node(1)
		users.Unique("name", func(u user) Key { return K(u.Email, "name", u.ID) })
		users.Sum("ages", agesOfTenant)
		must(t, users.Prepare(t.Context(), n))
		for i := range 4 {
			tenant, fewest := fmt.Sprint("tenant", i), [2]int{1 << 30, 1 << 30}
			for try, u := range manyUsers(3) { // one may meet a heartbeat, or open a connection
				u.Email = tenant
				fewest[0] = min(fewest[0], messages(c, func() { must(t, put(t, n, users, u)) }))
				fewest[1] = min(fewest[1], messages(c, func() {
					got, err := byAge.List(n.Reader(t.Context()),
						Query{Prefix: K(tenant), Since: K(0)})
					if must(t, err); len(got.Items) != try+1 {
						t.Fatalf("got %d records, want %d", len(got.Items), try+1)
					}
				}))
			}
			insert, page = max(insert, fewest[0]), max(page, fewest[1])
		}
	})
	return insert, page
}

func TestATenantCostsTheSameAmongManyGroups(t *testing.T) {
	testkit.Slow(t)
	// With one group, the caller would read all tenants from its own copy, which costs less.
	insert, page := tenantCost(t, 2, true)
	t.Logf("2 groups: %d messages for an insert, %d for a page", insert, page)
	for _, groups := range testkit.BySize([]int{16}, []int{16}, []int{1, 3, 8, 16}) {
		gotInsert, gotPage := tenantCost(t, groups, true)
		t.Logf("%d groups: %d messages for an insert, %d for a page", groups, gotInsert, gotPage)
		if gotInsert > 2*insert || gotPage > 2*page {
			t.Errorf("got more than twice the messages of two groups")
		}
	}
}

func TestATenantNeedsOnlyItsGroup(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, users, old := kvtest.NewGroup(t, 1, kvtest.Split(2)), tenants(true), tenants(true)
		byAge, ages := users.Index("age", tenantAndAge), users.Sum("ages", agesOfTenant)
		red := "red"
		for cluster.KeySlot(users.core.Keys.Record(K(red).text)) >= cluster.NumSlots/2 {
			red += "!"
		}
		n := c.Node(0)
		must(t, users.Prepare(t.Context(), n))

		// A mark makes queries ask all groups, until a minute has passed without one.
		must(t, put(t, n, old, user{ID: "a", Email: red, Age: 3}))
		lists(t, n, byAge, Query{Prefix: K(red)}, "a")
		time.Sleep(deploy.FlagRest + time.Second)

		c.Kill(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		must(t, put(t, n, users, user{ID: "b", Email: red, Age: 1}))
		lists(t, n, byAge, Query{Prefix: K(red), Since: K(0), Limit: 1}, "b", "a")
		lists(t, n, users, Query{Prefix: K(red)}, "a", "b")
		hasTotals(t, n.Reader(ctx), ages, Query{Prefix: K(red)}, Total{K(red), 2, 4})
		if _, err := byAge.List(n.Reader(ctx), Query{}); err == nil {
			t.Error("a query of all tenants has answered without a group")
		}
		if deleted, err := users.DeleteAll(t.Context(), n, Query{Prefix: K(red)}); deleted != 2 ||
			err != nil {
			t.Errorf("got %d deleted, %v; want 2", deleted, err)
		}
	})
}

func TestATableKeepsItsLayout(t *testing.T) {
	ann := user{ID: "ann", Email: "red"}
	remove := func(n *kv.Node, users *Table[user]) error {
		return n.Transact(t.Context(),
			func(tx *kv.Tx) error { return users.Delete(tx, K("red", "ann")) })
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		flat, partitioned := tenants(false), tenants(true)
		is(t, put(t, n, partitioned, ann), ErrBuilding)
		must(t, partitioned.Prepare(t.Context(), n))
		is(t, flat.Prepare(t.Context(), n), ErrSchema)
		is(t, put(t, n, flat, ann), ErrSchema)
		must(t, put(t, n, partitioned, ann))
		is(t, remove(n, flat), ErrSchema)
		_, err := flat.List(n.Reader(t.Context()), Query{})
		is(t, err, ErrSchema)
		_, err = flat.DeleteAll(t.Context(), n, Query{Prefix: K("red")})
		is(t, err, ErrSchema)
	})
	for _, tenant := range []string{"red", "~sorts after a brace"} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			flat, partitioned := tenants(false), tenants(true)
			must(t, put(t, n, flat, user{ID: "ann", Email: tenant})) // and it has no schema
			is(t, partitioned.Prepare(t.Context(), n), ErrSchema)
			_, err := partitioned.DeleteAll(t.Context(), n, Query{Prefix: K(tenant)})
			is(t, err, ErrBuilding)
			flat.Index("age", age)
			must(t, flat.Prepare(t.Context(), n))
			is(t, partitioned.Prepare(t.Context(), n), ErrSchema)
			is(t, put(t, n, partitioned, ann), ErrSchema)
		})
	}
}

func TestPartitionsSortAsTheirParts(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		users := tenants(partitioned)
		byAge := users.Index("age", tenantAndAge)
		must(t, users.Prepare(t.Context(), n))
		var ids []string
		for i, tenant := range []string{"", "a", "a b", "ab", "a{", "a|", "a|2", "a}",
			"a}}", "a~"} {
			ids = append(ids, fmt.Sprint(i))
			must(t, put(t, n, users, user{ID: ids[i], Email: tenant, Age: i}))
		}
		forged := base64.RawURLEncoding.EncodeToString([]byte("{a|5#"))
		for _, l := range []lister{users, byAge} {
			lists(t, n, l, Query{Limit: 3}, ids...)
			lists(t, n, l, Query{Prefix: K("")}, "0")
			lists(t, n, l, Query{Prefix: K("a}")}, "7")
			lists(t, n, l, Query{StartsWith: "a}", Reverse: true, Limit: 1}, "8", "7")
			lists(t, n, l, Query{StartsWith: "a|"}, "5", "6")
			lists(t, n, l, Query{Since: K("a{"), Until: K("a}")}, "4", "5", "6")
			lists(t, n, l, Query{From: K("a|2"), To: K("a}"), Reverse: true, After: forged}, "6")
		}
		found, err := users.GetMany(n.Reader(t.Context()), K("a}", "7"), K("", "0"), K("a", "9"))
		if len(found) != 2 || found[K("a}", "7")].Age != 7 || err != nil {
			t.Errorf("got %v, %v", found, err)
		}
		for c, err := range users.Follow(t.Context(), n, K("a}")) {
			if must(t, err); !c.Reset {
				if c.ID != K("a}", "7") {
					t.Errorf("got the ID %v", c.ID)
				}
				break
			}
		}
		report, err := users.Check(t.Context(), n)
		if report != (Report{Records: len(ids)}) || err != nil {
			t.Errorf("got %+v, %v", report, err)
		}
	})
}

// Each address lies in its own partition, and the record in that of its tenant.
func TestUniqueIndexAcrossPartitions(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, users := kvtest.NewGroup(t, 1, kvtest.Split(2)).Node(0), tenants(true)
		byName := users.Unique("name", userID)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, manyUsers(8)...))
		for _, u := range manyUsers(8) {
			taken, _ := errors.AsType[*TakenError](put(t, n, users, user{ID: u.ID, Email: "other"}))
			got, err := byName.Get(n.Reader(t.Context()), K(u.ID))
			if taken == nil || taken.Duplicates[0].IDs[0] != tenantAndID(u) ||
				got.Email != u.Email {
				t.Fatalf("got %v, and %v, %v", taken, got, err)
			}
		}
	})
}
