//go:build heavy

package kvtable

import (
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/query"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestSumWithManyKeys(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		users, old, r := tenants(partitioned), tenants(partitioned), n.Reader(t.Context())
		byID := users.Sum("each", func(u user) (Key, int64) { return K(u.ID), int64(u.Age % 3) })
		withoutSweeper(t, n, users)
		var want []Total
		all := manyUsers(2*query.TotalsAtOnce + 100)
		for _, u := range all {
			want = append(want, Total{K(u.ID), 1, int64(u.Age % 3)})
		}
		must(t, put(t, n, users, all[100:len(all)-1]...))
		must(t, put(t, n, old, append(all[:100:100], all[len(all)-1])...))
		hasTotals(t, r, byID, Query{}, want...)
		hasTotals(t, r, byID, Query{Since: K("u00098"), Limit: 4}, want[98:102]...)
		slices.Reverse(want)
		hasTotals(t, r, byID, Query{Reverse: true}, want...)
	})
}
