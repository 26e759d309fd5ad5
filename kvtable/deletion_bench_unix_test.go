//go:build heavy && unix

package kvtable

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/hessonite/kv"
)

// The benchmarks of this file report processor time, in memory, so that neither a disk nor other
// work on the machine hides what the package itself takes.

func openInMemory(b *testing.B) *kv.Node {
	n, err := kv.Open(b.Context(), kv.Options{})
	must(b, err)
	b.Cleanup(func() { must(b, n.Close()) })
	return n
}

// reportCost reports the processor time and the allocations of f for each of some records.
func reportCost(b *testing.B, name string, records int, f func()) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	began := processorTime()
	f()
	took := processorTime() - began
	runtime.ReadMemStats(&after)
	b.ReportMetric(took.Seconds()*1e6/float64(records), "µs/"+name)
	b.ReportMetric(float64(after.Mallocs-before.Mallocs)/float64(records), "allocs/"+name)
}

// BenchmarkWriteAndDelete takes one transaction for each record. The table has an index and a
// reference, and nothing refers to it.
func BenchmarkWriteAndDelete(b *testing.B) {
	const records = 20_000
	ctx, n := b.Context(), openInMemory(b)
	orgs, agents := New("orgs", deskRow.org), New("agents", deskRow.id)
	Refer(agents, "org", orgs, deskRow.org, Cascade)
	agents.Index("text", func(r deskRow) Key { return K(r.Text, r.No) })
	must(b, orgs.Prepare(ctx, n))
	must(b, agents.Prepare(ctx, n))
	must(b, put(b, n, orgs, deskRow{Org: "red"}))
	each := func(name string, f func(*kv.Tx, deskRow) error) {
		reportCost(b, name, records, func() {
			for no := range int64(records) {
				row := deskRow{Org: "red", No: no, Text: name}
				must(b, n.Transact(ctx, func(tx *kv.Tx) error { return f(tx, row) }))
			}
		})
	}
	each("insert", agents.Insert)
	each("put", agents.Put)
	each("delete", func(tx *kv.Tx, r deskRow) error { return agents.Delete(tx, r.id()) })
}

// BenchmarkCascade deletes tenants with their tickets and the comments of those, in several shapes.
func BenchmarkCascade(b *testing.B) {
	for _, shape := range [][3]int64{{1, 1000, 9000}, {1, 10_000, 90_000}, {1, 10, 10_000},
		{1, 100, 100_000}, {100, 1000, 9000}, {1000, 10_000, 90_000}} {
		b.Run(fmt.Sprintf("%d-%d-%d", shape[0], shape[1], shape[2]), func(b *testing.B) {
			ctx, n, o := b.Context(), openInMemory(b), Options[deskRow]{Partitioned: true}
			tables := []*Table[deskRow]{New("orgs", deskRow.org, o), New("tickets", deskRow.id, o),
				New("comments", deskRow.id, o)}
			Refer(tables[1], "org", tables[0], deskRow.org, Cascade)
			Refer(tables[2], "ticket", tables[1], deskRow.parent, Cascade)
			for i, table := range tables {
				must(b, table.Prepare(ctx, n))
				must(b, second(table.Load(ctx, n, numberedRows(int(shape[i]), func(no int64) deskRow {
					return deskRow{Org: fmt.Sprint("org", no%shape[0]), No: no, Parent: new(no % shape[1])}
				}))))
			}
			reportCost(b, "record", int(shape[0]+shape[1]+shape[2]), func() {
				must(b, second(tables[0].DeleteAll(ctx, n, Query{StartsWith: "org"})))
			})
			if left, err := tables[2].Count(n.Reader(ctx), Query{}); left > 0 || err != nil {
				b.Fatal(left, err)
			}
		})
	}
}
