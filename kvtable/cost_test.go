//go:build heavy

package kvtable

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/steps"
)

var costRecords = flag.Int("records", 100_000, "size of the table in the benchmarks")

func openOnDisk(b *testing.B) *kv.Node {
	n, err := kv.Open(b.Context(), kv.Options{Dir: b.TempDir(), Sync: kv.SyncNever})
	must(b, err)
	b.Cleanup(func() { must(b, n.Close()) })
	return n
}

func numbered(i int) user { return user{ID: fmt.Sprintf("u%09d", i), Age: i / 100} }

func grow(b *testing.B, n *kv.Node, users *Table[user], from, to int) {
	for ; from < to; from += 500 {
		var some []user
		for i := from; i < min(from+500, to); i++ {
			some = append(some, numbered(i))
		}
		must(b, put(b, n, users, some...))
	}
}

// pour stores what grow would, but in batches and without a read. That is several times as fast.
func pour(b *testing.B, n *kv.Node, users *Table[user], from, to int) {
	s, err := users.core.ReadSchema(n.Reader(b.Context()), users.core.Keys.AnySchema())
	must(b, err)
	var batch kv.Batch
	for i := from; i < to; i++ {
		d, err := users.core.Encode(new(numbered(i)))
		must(b, err)
		rec, err := users.core.Successor(nil, s, nil, d)
		must(b, err)
		batch.Set(users.core.Keys.Record(rec.ID), users.core.Keys.Encode(&rec))
		for _, x := range s.Indexes {
			batch.Set(users.core.Keys.Entry(x.Name, rec.In(x.Number).Keys[0], rec.ID), nil)
		}
		if batch.Len() >= 4000 || i == to-1 {
			_, err = n.Write(b.Context(), &batch)
			must(b, err)
			batch.Reset()
		}
	}
}

// BenchmarkPage lists 20 records at a random place of an index, while the table grows.
func BenchmarkPage(b *testing.B) {
	n, users := openOnDisk(b), New("users", userID)
	byAge := users.Index("age", age)
	must(b, users.Prepare(b.Context(), n))
	for had, size := 0, 10_000; size <= *costRecords; had, size = size, size*10 {
		pour(b, n, users, had, size)
		steps.Sleep(b.Context(), time.Duration(size)*5*time.Microsecond) // for Badger's compactions
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			for b.Loop() {
				page, err := byAge.List(n.Reader(b.Context()),
					Query{Prefix: K(rand.IntN(size / 100)), Limit: 20})
				if len(page.Items) != 20 {
					b.Fatal(len(page.Items), err)
				}
			}
		})
	}
}

// BenchmarkAddIndex builds an index while four clients of an old program write 1,000 records a
// second. It reports their longest wait, and the most live heap in each half of the build.
func BenchmarkAddIndex(b *testing.B) {
	n, old, users := openOnDisk(b), New("users", userID), New("users", userID)
	byAge := users.Index("age", age)
	grow(b, n, old, 0, *costRecords)
	ctx, stop := context.WithCancel(b.Context())
	var tasks sync.WaitGroup
	var longest [4]time.Duration
	for i := range longest {
		tasks.Go(func() {
			for tick := time.Tick(4 * time.Millisecond); ctx.Err() == nil; <-tick {
				began := time.Now()
				if err := put(b, n, old, numbered(rand.IntN(*costRecords))); err != nil {
					b.Error(err)
				}
				longest[i] = max(longest[i], time.Since(began))
			}
		})
	}
	var heap []float64
	tasks.Go(func() {
		for m := new(runtime.MemStats); steps.Sleep(ctx, time.Second); {
			runtime.GC()
			runtime.ReadMemStats(m)
			heap = append(heap, float64(m.HeapAlloc>>20))
		}
	})
	b.ResetTimer()
	err := users.Prepare(ctx, n)
	b.StopTimer()
	stop()
	tasks.Wait()
	must(b, err)
	if count, err := byAge.Count(n.Reader(b.Context()), Query{}); count != *costRecords {
		b.Fatal(count, err)
	}
	b.ReportMetric(max(longest[0], longest[1], longest[2], longest[3]).Seconds(), "longest-wait-s")
	if half := len(heap) / 2; half > 0 {
		b.ReportMetric(slices.Max(heap[:half]), "MiB-first-half")
		b.ReportMetric(slices.Max(heap[half:]), "MiB-second-half")
	}
}
