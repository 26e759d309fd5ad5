//go:build heavy

package kvtable

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

func agesOfTags(u user) ([]Key, int64) { return tags(u), int64(u.Age) }

func TestMultiSumFollowsAllWriters(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, old, users := t.Context(), tenants(partitioned), tenants(partitioned)
		byTag := users.MultiSum("tags", agesOfTags)
		has := func(want ...Total) {
			t.Helper()
			eachReader(t, n, func(kind string, r kv.Reader) {
				hasTotals(t, r, byTag, Query{}, want...)
				hasTotals(t, r, byTag, Query{Skip: 1, Limit: 1}, want[1])
				got, err := byTag.GetMany(r, want[0].Key, K("none"),
					want[1].Key, Key{}, want[0].Key)
				if !maps.Equal(got, map[Key]Total{want[0].Key: want[0], want[1].Key: want[1]}) {
					t.Fatalf("%s: GetMany got %v, %v; want %v", kind, got, err, want[:2])
				}
			})
		}
		must(t, old.Prepare(ctx, n))
		must(t, put(t, n, old, user{"a", "red", 1, []string{"x", "y", "x"}}))
		withoutSweeper(t, n, users)
		must(t, put(t, n, users, user{"b", "red", 10, []string{"y", "z"}},
			user{"c", "red", 5, nil}))
		has(Total{K("x"), 1, 1}, Total{K("y"), 2, 11}, Total{K("z"), 1, 10})
		must(t, put(t, n, users, user{"a", "red", -2, []string{"y", "z"}}))
		has(Total{K("y"), 2, 8}, Total{K("z"), 2, 8})
		must(t, put(t, n, old, user{"c", "red", 5, []string{"w", "z"}}))
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return old.Delete(tx, K("red", "b")) }))
		want := []Total{{K("w"), 1, 5}, {K("y"), 1, -2}, {K("z"), 2, 3}}
		has(want...)
		must(t, users.Prepare(ctx, n))
		time.Sleep(time.Second)
		has(want...)
		isSound(t, n, users, 2)

		single := tenants(partitioned)
		single.Sum("tags", agesOfTenant)
		is(t, single.Prepare(ctx, n), ErrSchema)
		// Earlier releases refuse this format, and can use the table again without the sum.
		for _, want := range []bool{true, false} {
			if got, _ := n.Get(ctx, users.core.Keys.AnySchema()); strings.Contains(string(got),
				`"format":3`) != want {
				t.Errorf("got the schema %s", got)
			}
			must(t, old.DropIndex(ctx, n, "tags"))
		}
	})
}

// A transaction has 64 scans, and the marks take one of them however often it reads the sum.
func TestSumIsReadOftenInOneTransactionBesideMarks(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		old, users := tenants(partitioned), tenants(partitioned)
		ages := users.Sum("ages", agesOfTenant)
		withoutSweeper(t, n, users)
		must(t, put(t, n, old, user{"marked", "red", 1000, nil}))
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			for i, u := range manyUsers(100) {
				u.Email, u.Age = "red", 1
				writer := map[bool]*Table[user]{true: old, false: users}[i == 50]
				got, err := ages.Get(tx, K("red"))
				if err = errors.Join(err, writer.Put(tx, u)); err != nil {
					return err
				} else if got.Sum != int64(1000+i) {
					t.Fatalf("got %v after %d records", got, i)
				}
			}
			return nil
		}))
	})
}
