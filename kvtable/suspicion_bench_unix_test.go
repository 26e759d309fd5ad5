//go:build heavy && unix

package kvtable

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/deploy"
)

// BenchmarkSuspicion reports the processor time with which Prepare clears a suspicion, for a record
// of 250 bytes with an index, and by how much the heap has grown afterwards.
func BenchmarkSuspicion(b *testing.B) {
	ctx, n := b.Context(), openOnDisk(b)
	base := columns{"Name": "", "State": "", "Cents": int64(0), "Note": "", "Titel": ""}
	first := byName(base.declare(table.Options{}), asItIs)
	must(b, deploy.Prepare(ctx, n, first))
	putTexts(b, n, first, *costRecords, func(i int) string {
		return fmt.Sprintf(`{"ID":"%d","Name":"name %d","State":"open","Cents":%d,"Note":%q}`,
			i, i%1000, i, strings.Repeat("x", 160))
	})
	_, err := deploy.Check(ctx, n, first) // so that the work that the load has left does not count
	must(b, err)
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	before := heap()
	measure := func(name string, next *table.Table) {
		began := processorTime()
		must(b, deploy.Prepare(ctx, n, next))
		took := float64((processorTime() - began).Microseconds())
		b.ReportMetric(took/float64(*costRecords), "µs/"+name)
	}
	measure("none", first)
	base = base.with("Cents", uint32(0))
	measure("kind", byName(base.declare(table.Options{}), asItIs))
	base = base.with("Titel", nil).with("Title", "")
	measure("renaming", byName(base.declare(table.Options{}), asItIs))
	measure("upgrade", byName(base.upgrading(1), strings.ToLower))
	b.ReportMetric(heap()-before, "MiB")
}
