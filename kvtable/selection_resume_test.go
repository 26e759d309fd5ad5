//go:build heavy

package kvtable

import (
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

type invoice struct {
	Org             string
	Customer, Month int
	Note            string
}

// billing has one invoice of month 1 for each customer, and more than one request returns.
type billing struct {
	*Table[invoice]
	byMonth *Index[invoice]
}

const customers = table.KeysAtOnce + 200

func newBilling(partitioned bool) billing {
	invoices := New("invoices", func(v invoice) Key { return K(v.Org, v.Customer, v.Month) },
		Options[invoice]{Partitioned: partitioned})
	return billing{invoices, invoices.Index("month", func(v invoice) Key { return K(v.Org, v.Month) })}
}

// write puts an invoice for each customer.
func (b billing) write(t *testing.T, n *kv.Node, month int, note string) {
	var all []invoice
	for customer := range customers {
		all = append(all, invoice{"acme", customer, month, note})
	}
	must(t, put(t, n, b.Table, all...))
}

// change updates all invoices, and inserts and then updates those of the next month.
func (b billing) change(t *testing.T, n *kv.Node) {
	b.write(t, n, 1, "updated")
	b.write(t, n, 2, "")
	b.write(t, n, 2, "updated")
	b.write(t, n, 3, "")
}

// billsEachOnce checks that a loop yields the invoices of month 1 and no others, and that it has
// continued on a later snapshot after disturb, which it calls at the fifth.
func billsEachOnce(t *testing.T, loop iter.Seq2[invoice, error], disturb func()) {
	t.Helper()
	met := map[int]bool{}
	var last invoice
	for v, err := range loop {
		if err != nil || v.Month != 1 || met[v.Customer] {
			t.Fatalf("got %+v, %v after %d invoices", v, err, len(met))
		}
		met[v.Customer] = true
		last = v
		if len(met) == 5 {
			disturb()
		}
	}
	if len(met) != customers || last.Note != "updated" {
		t.Errorf("got %d of %d invoices, and the last is %+v", len(met), customers, last)
	}
}

func TestAContinuedLoopSkipsInsertedRecords(t *testing.T) {
	testkit.Slow(t)
	org := K("acme")
	for name, loop := range map[string]func(billing, kv.Reader) iter.Seq2[invoice, error]{
		"IDs":   func(b billing, r kv.Reader) iter.Seq2[invoice, error] { return b.All(r, Query{}) },
		"index": func(b billing, r kv.Reader) iter.Seq2[invoice, error] { return b.byMonth.All(r, Query{}) },
		"Limit": func(b billing, r kv.Reader) iter.Seq2[invoice, error] {
			return b.All(r, Query{Limit: customers})
		},
		"AndAny": func(b billing, r kv.Reader) iter.Seq2[invoice, error] {
			return b.In(org).AndAny(b.byMonth.In(K(org, 1)), b.byMonth.In(K(org, 2))).All(r, Query{})
		},
		"SortBy": func(b billing, r kv.Reader) iter.Seq2[invoice, error] {
			return b.In(org).SortBy(func(v invoice) Key { return K(-v.Customer) }).All(r, Query{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				n, err := kv.Open(t.Context(), kv.Options{SnapshotBytes: 1})
				must(t, err)
				defer n.Close()
				b := newBilling(true)
				must(t, b.Prepare(t.Context(), n))
				b.write(t, n, 1, "")
				billsEachOnce(t, loop(b, n.Reader(t.Context())), func() { b.change(t, n) })
			})
		})
	}
}

func TestALoopSkipsInsertedRecordsThroughARollingRestart(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		b := newBilling(true)
		c := kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
			o.Parts = []kv.Part{b.Table}
		}))
		n := c.Node(c.AddWorker())
		b.write(t, n, 1, "")
		billsEachOnce(t, b.byMonth.All(n.Reader(t.Context()), Query{Prefix: K("acme")}), func() {
			b.write(t, n, 2, "")
			for i := range 3 {
				c.Restart(i)
			}
			c.Settle()
			// A host with a replica reads the old records from there.
			b.change(t, c.Node((c.Primary([]byte("{acme#}"))+1)%3))
		})
	})
}

func TestALoopSkipsInsertedRecordsThroughASplit(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, b := kvtest.NewGroup(t, 3), newBilling(false)
		n := c.Node(2)
		must(t, b.Prepare(t.Context(), n))
		b.write(t, n, 1, "")
		billsEachOnce(t, b.byMonth.All(n.Reader(t.Context()), Query{}), func() {
			var half cluster.SlotSet
			for shard := range cluster.Shard(cluster.NumShards / 2) {
				half = half.Union(shard.Slots())
			}
			must(t, second(c.Node(0).Split(t.Context(), half, []string{kvtest.ID(1)})))
			b.change(t, n)
		})
	})
}

// The new primary gives the LSNs of the dropped writes to the loop's own inserts.
func TestALoopFailsIfAFailoverDropsTheEndOfItsLog(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
		b, ctx := newBilling(true), t.Context()
		must(t, second(c.Node(0).AssignSlots(ctx, cluster.AllSlots())))
		must(t, c.Node(1).Replicate(ctx, kvtest.ID(0)))
		n := c.Node(2)
		must(t, b.Prepare(ctx, n))
		b.write(t, n, 1, "")
		synctest.Sleep(time.Second)
		c.Network.Delay(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)), time.Minute)
		for range 20 {
			must(t, c.Node(0).Set(ctx, []byte("lost"), nil, kv.AckLocal()))
		}
		var failure error
		for v, err := range b.All(n.Reader(ctx), Query{}) {
			failure = err
			if err == nil && v.Month != 1 {
				t.Fatalf("the loop has met %+v", v)
			}
			if v.Customer == 5 {
				c.Kill(0)
				b.write(t, n, 2, "")
			}
		}
		is(t, failure, kv.ErrVersionGone)
	})
}

// A host of v0.9 updates a record without a trace, so that it looks like a new one.
func TestBesideOldHostsAContinuedLoopFailsAtARecordThatLooksNew(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1,
			kvtest.WithCoordinator(cluster.WithView(cluster.View{Version: 1, Level: 11})),
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.SnapshotBytes = 1 })).Node(0)
		b, r := newBilling(true), n.Reader(t.Context())
		must(t, b.Prepare(t.Context(), n))
		b.write(t, n, 1, "")
		billsEachOnce(t, b.All(r, Query{}), func() { b.write(t, n, 1, "updated") })

		var failure error
		for v, err := range b.All(r, Query{}) {
			failure = err
			if err == nil && v.Month != 1 {
				t.Fatalf("the loop has met %+v", v)
			}
			if v.Customer == 5 {
				b.write(t, n, 2, "")
			}
		}
		is(t, failure, kv.ErrVersionGone)
	})
}

func TestPausedLoopsShareTheirMemory(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{MemoryBudget: 128 << 20})
		must(t, err)
		defer n.Close()
		// Long IDs make a sorting loop hold about 6 MiB.
		users, r := New("users", userID), n.Reader(t.Context())
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), n))
		all := make([]user, 1000)
		for i := range all {
			all[i] = user{ID: fmt.Sprint(i, strings.Repeat("x", 3000)), Age: i}
		}
		must(t, put(t, n, users, all...))
		sorted := users.Range(Key{}, K(""), Key{}).SortBy(age)
		begin := func() (stop func(), err error) {
			next, stop := iter.Pull2(sorted.All(r, Query{}))
			t.Cleanup(stop)
			_, err, _ = next()
			return stop, err
		}

		var stops []func()
		for err == nil && len(stops) < 24 {
			var stop func()
			stop, err = begin()
			stops = append(stops, stop)
		}
		is(t, err, kv.ErrOverloaded)
		if admitted := len(stops) - 1; admitted < 8 || admitted > 11 {
			t.Errorf("%d loops of 6 MiB have shared 64 MiB", admitted)
		}

		// Pages and plain loops need none of it. The second loop stops noting its 3 MiB of IDs.
		must(t, second(sorted.List(r, Query{})))
		for _, loop := range []iter.Seq2[user, error]{users.All(r, Query{}), byAge.All(r, Query{})} {
			got, err := kv.Collect(loop)
			if len(got) != len(all) || err != nil {
				t.Errorf("a plain loop has got %d records, and %v", len(got), err)
			}
		}

		stops[0]()
		stop, err := begin()
		must(t, err)
		for _, stop := range append(stops, stop) {
			stop()
		}
	})
}
