//go:build heavy && unix

package kvtable

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/pprof"
	"strings"
	"syscall"
	"testing"
	"time"
)

type order struct {
	Tenant, ID int
	State      string
	Cents      int64
	Note       string
}

// BenchmarkBulk reports the processor time for a record of 250 bytes, with two indexes and a sum.
func BenchmarkBulk(b *testing.B) {
	ctx, n := b.Context(), openOnDisk(b)
	orders := New("orders", func(o order) Key { return K(o.Tenant, o.ID) },
		Options[order]{Partitioned: true})
	byState := orders.Index("state", func(o order) Key { return K(o.Tenant, o.State) })
	orders.Index("cents", func(o order) Key { return K(o.Tenant, o.Cents) })
	orders.Sum("worth", func(o order) (Key, int64) { return K(o.Tenant), o.Cents })
	must(b, orders.Prepare(ctx, n))
	measure := func(name string, f func() (int, error)) {
		began := processorTime()
		pprof.Do(ctx, pprof.Labels("work", name), func(context.Context) {
			if count, err := f(); count != *costRecords || err != nil {
				b.Fatal(name, count, err)
			}
		})
		b.ReportMetric(float64((processorTime()-began).Microseconds())/float64(*costRecords),
			"µs/"+name)
	}
	measure("load", func() (int, error) {
		return orders.Load(ctx, n, func(yield func(order, error) bool) {
			note := strings.Repeat("x", 190)
			for i := 0; i < *costRecords && yield(order{i % 100, i, fmt.Sprint("state", i%7),
				rand.Int64N(1e5), note}, nil); i++ {
			}
		})
	})
	measure("first-count", func() (int, error) { return orders.Count(n.Reader(ctx), Query{}) })
	measure("count", func() (int, error) { return orders.Count(n.Reader(ctx), Query{}) })
	measure("index-count", func() (int, error) { return byState.Count(n.Reader(ctx), Query{}) })
	measure("index", func() (int, error) {
		orders.Index("new", func(o order) Key { return K(o.Tenant, -o.ID) })
		return *costRecords, orders.Prepare(ctx, n)
	})
	measure("check", func() (int, error) {
		report, err := orders.Check(ctx, n)
		return report.Records, err
	})
	measure("delete", func() (int, error) { return orders.DeleteAll(ctx, n, Query{From: K(0)}) })
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for wrong arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
