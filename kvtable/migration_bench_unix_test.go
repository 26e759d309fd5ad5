//go:build heavy && unix

package kvtable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// idleTime is how long the writer is measured by itself.
const idleTime = 5 * time.Second

// BenchmarkMigration reports the processor time with which a migration rewrites a record of 250
// bytes with an index. Then it repeats that beside a writer that updates random records as fast as
// it can, and reports the writer's rate and p99.
func BenchmarkMigration(b *testing.B) {
	ctx, n, version := b.Context(), openOnDisk(b), 0
	nextVersion := func() *Table[order] {
		version++
		orders := New("orders", func(o order) Key { return K(o.ID) },
			Options[order]{Version: version, Allows: []string{fmt.Sprint("to-", version-1)}})
		orders.Index("state", func(o order) Key { return K(o.State) })
		return orders
	}
	orders := nextVersion()
	must(b, orders.Prepare(ctx, n))
	_, err := orders.Load(ctx, n, func(yield func(order, error) bool) {
		note := strings.Repeat("x", 190)
		for i := 0; i < *costRecords && yield(order{0, i, fmt.Sprint(i % 7), 0, note}, nil); i++ {
		}
	})
	must(b, err)

	migrate := func() {
		m := NewMigration(fmt.Sprint("to-", version), orders, orders.Put)
		must(b, orders.Prepare(ctx, n))
		for range time.Tick(20 * time.Millisecond) {
			done, err := m.Done(n.Reader(ctx))
			if must(b, err); done {
				return
			}
		}
	}
	measure := func(name string, work func()) {
		orders = nextVersion()
		began, used := time.Now(), processorTime()
		work()
		b.ReportMetric(float64((processorTime()-used).Microseconds())/float64(*costRecords),
			"µs/"+name)
		b.ReportMetric(time.Since(began).Seconds(), "s/"+name)
	}
	measure("migration", migrate)

	besideWriter(b, n, orders, "idle", func() { <-time.After(idleTime) })
	orders = nextVersion()
	besideWriter(b, n, orders, "migration", migrate)
}

// besideWriter fails if any call of the writer does.
func besideWriter(b *testing.B, n *kv.Node, orders *Table[order], name string, work func()) {
	var stop atomic.Bool
	var writing sync.WaitGroup
	var times []time.Duration
	writing.Go(func() {
		for !stop.Load() {
			began, id := time.Now(), K(rand.N(*costRecords))
			err := n.Transact(b.Context(), func(tx *kv.Tx) error {
				_, err := orders.Update(tx, id, func(o *order) error { o.Cents++; return nil })
				return err
			})
			if err != nil {
				b.Errorf("beside %s: %v", name, err)
			}
			times = append(times, time.Since(began))
		}
	})
	began := time.Now()
	work()
	stop.Store(true)
	writing.Wait()
	slices.Sort(times)
	b.ReportMetric(float64(len(times))/time.Since(began).Seconds(), "writes/s-beside-"+name)
	b.ReportMetric(float64(times[len(times)*99/100].Microseconds()), "µs-p99-beside-"+name)
}
