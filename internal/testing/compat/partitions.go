package compat

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// Order is a record of the partitioned table "orders".
type Order struct {
	Tenant     string
	ID         int
	Code, Item string
	Cents      int64
}

// checkOrders finds each order by its ID and through each index, and compares the sums, before
// and after a write.
func (s *State) checkOrders(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if len(s.Orders) == 0 {
		return
	}
	k := kvtable.K
	r := n.Reader(ctx, kv.Linearizable())
	all := slices.Clone(s.Orders)
	orders := kvtable.New("orders", func(o Order) kvtable.Key { return k(o.Tenant, o.ID) },
		kvtable.Options[Order]{Partitioned: true})
	byCode := orders.Unique("code", func(o Order) kvtable.Key { return k(o.Code) })
	byItem := orders.Index("item", func(o Order) kvtable.Key { return k(o.Tenant, o.Item) })
	spent := orders.Sum("spent", func(o Order) (kvtable.Key, int64) { return k(o.Tenant), o.Cents })
	sold := orders.Sum("sold", func(o Order) (kvtable.Key, int64) { return k(o.Item), o.Cents })
	hasTotal := func(sum *kvtable.Sum[Order], key kvtable.Key, counts func(Order) bool) {
		want := kvtable.Total{Key: key}
		for _, o := range all {
			if counts(o) {
				want.Count, want.Sum = want.Count+1, want.Sum+o.Cents
			}
		}
		if got, err := sum.Get(r, key); got != want || err != nil {
			t.Errorf("a sum has %+v, %v; want %+v", got, err, want)
		}
	}
	hasAll := func() {
		for _, o := range all {
			yields(t, orders.All(r, kvtable.Query{Prefix: k(o.Tenant, o.ID)}), o)
			yields(t, byCode.All(r, kvtable.Query{Prefix: k(o.Code)}), o)
			yields(t, byItem.All(r, kvtable.Query{Prefix: k(o.Tenant, o.Item)}),
				slices.DeleteFunc(slices.Clone(all), func(x Order) bool {
					return x.Tenant != o.Tenant || x.Item != o.Item
				})...)
			hasTotal(spent, k(o.Tenant), func(x Order) bool { return x.Tenant == o.Tenant })
			hasTotal(sold, k(o.Item), func(x Order) bool { return x.Item == o.Item })
		}
	}
	insert := func(o Order) error {
		return n.Transact(ctx, func(tx *kv.Tx) error { return orders.Insert(tx, o) })
	}

	hasAll() // before Prepare, which would build what was lost
	must(t, orders.Prepare(ctx, n))
	if err := insert(Order{Tenant: "new", Code: all[0].Code}); !errors.Is(err, kvtable.ErrTaken) {
		t.Errorf("a second order with the same code: %v", err)
	}
	all = append(all, Order{"ann", 1000, "new", "item0", 7})
	must(t, insert(all[len(all)-1]))
	hasAll()
	report, err := orders.Check(ctx, n)
	if err != nil || report != (kvtable.Report{Records: len(all)}) {
		t.Errorf("the check of the orders reports %+v, %v", report, err)
	}
}
