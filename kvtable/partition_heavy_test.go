//go:build heavy

package kvtable

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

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
