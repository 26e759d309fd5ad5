//go:build heavy && unix

package migrations

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it cannot fail for the own process
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkRollback reports CPU time for each of 100,000 records of 250 bytes, on disk: for a write
// of a program that names the table's migration, for one that marks, and for the catch-up with due
// records and with changed ones. Run it with -benchtime 1x.
func BenchmarkRollback(b *testing.B) {
	const records, perTransaction = 100_000, 100
	ctx := b.Context()
	n, err := kv.Open(ctx, kv.Options{Dir: b.TempDir()})
	must(b, err)
	defer n.Close()
	measure := func(name string, work func()) {
		used := cpuTime()
		work()
		b.ReportMetric(float64((cpuTime()-used).Microseconds())/records, "µs/"+name)
	}
	write := func(r release, prefix string, credit int) {
		must(b, r.Prepare(ctx, n))
		for first := 0; first < records; first += perTransaction {
			must(b, n.Transact(ctx, func(tx *kv.Tx) error {
				for i := range perTransaction {
					c := client{fmt.Sprint(prefix, first+i), strings.Repeat("x", 200), credit}
					if err := r.Put(tx, c); err != nil {
						return err
					}
				}
				return nil
			}))
		}
	}
	fill := plain()
	fill = fill.with("fill", func(tx *kv.Tx, c client) error {
		c.Credit = max(c.Credit, 1)
		return fill.Put(tx, c)
	})
	catchUp := func() {
		must(b, fill.Prepare(ctx, n))
		for range time.Tick(100 * time.Millisecond) {
			done, err := fill.migration.Done(n.Reader(ctx))
			if must(b, err); done {
				return
			}
		}
	}
	measure("insert", func() { write(fill, "a", 1) })
	measure("marking-insert", func() { write(plain(), "b", 0) })
	measure("due", catchUp)
	measure("change", func() { write(fill, "a", 2) })
	measure("marking-change", func() { write(plain(), "b", 2) })
	measure("changed", catchUp)
	_, err = fill.Get(n.Reader(ctx), kvtable.K("b0"))
	must(b, err)
}
