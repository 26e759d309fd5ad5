//go:build heavy && unix

package kvtable

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// declareOrders returns a table for records of 250 bytes, with an index and an expiry.
func declareOrders(name string) *Table[order] {
	orders := New(name, func(o order) Key { return K(o.ID) }, Options[order]{
		Expires: func(o order) time.Time { return time.Unix(1<<32+int64(o.ID), 0) }})
	orders.Index("state", func(o order) Key { return K(o.State) })
	return orders
}

func loadOrders(b *testing.B, n *kv.Node, orders *Table[order]) {
	must(b, orders.Prepare(b.Context(), n))
	note := strings.Repeat("x", 190)
	_, err := orders.Load(b.Context(), n, func(yield func(order, error) bool) {
		for i := range *costRecords {
			if !yield(order{0, i, fmt.Sprint(i % 7), 0, note}, nil) {
				return
			}
		}
	})
	must(b, err)
}

// BenchmarkNewBuild reports how long fifty tables take to start, in a restart and in a new build.
// Each start has just opened the store.
func BenchmarkNewBuild(b *testing.B) {
	dir := b.TempDir()
	start := func(executable string, prepare func(*kv.Node, *Table[order])) float64 {
		n, err := kv.Open(b.Context(), kv.Options{Dir: dir, Sync: kv.SyncNever})
		must(b, err)
		runAs(n, executable)
		began := time.Now()
		for i := range 50 {
			prepare(n, declareOrders(fmt.Sprint("orders", i)))
		}
		took := time.Since(began)
		must(b, n.Close())
		return took.Seconds()
	}
	prepare := func(n *kv.Node, orders *Table[order]) { must(b, orders.Prepare(b.Context(), n)) }
	start("first", func(n *kv.Node, orders *Table[order]) { loadOrders(b, n, orders) })
	b.ReportMetric(start("first", prepare), "s/restart")
	used := processorTime()
	b.ReportMetric(start("second", prepare), "s/new-build")
	b.ReportMetric((processorTime() - used).Seconds(), "processor-s/new-build")
}

// BenchmarkBackgroundCheck reports how long the background check takes to compare the keys of a
// table. Then it repeats that beside a writer that updates random records as fast as it can, and
// reports the writer's rate and p99.
func BenchmarkBackgroundCheck(b *testing.B) {
	n, orders := openOnDisk(b), declareOrders("orders")
	loadOrders(b, n, orders)
	for range time.Tick(steps.Pause) { // the node's own check would disturb the measurement
		builds := notesOf(b, n, orders.core).checks.Builds
		if len(builds) > 0 && !builds[0].Checked.Ended.IsZero() {
			break
		}
	}
	compare := func(name string) {
		a := &indexing.Audit{Table: orders.core, N: n, Unasked: true}
		began := time.Now()
		must(b, a.ExamineAll(b.Context(), steps.HalfSpeed))
		b.ReportMetric(time.Since(began).Seconds(), "s/"+name)
	}
	compare("check")
	besideWriter(b, n, orders, "idle", func() { <-time.After(idleTime) })
	besideWriter(b, n, orders, "check", func() { compare("check-beside-writer") })
}
