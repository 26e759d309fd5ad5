//go:build heavy

package kvhost

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testport"
)

// BenchmarkImpatientWorker has a worker change one key of three hosts, over TCP. In turns its
// callers have no deadline, or one of 100 ms, with a tenth of the calls cancelled at random
// moments.
//
//	go test -tags=heavy ./kvhost -run NONE -bench ImpatientWorker -benchtime 4x -count 5
func BenchmarkImpatientWorker(b *testing.B) {
	n := openWorkerOverTCP(b)
	for _, callers := range []int{16, 64, 256} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			var patient, impatient float64
			for b.Loop() {
				rate := hotKeyRate(n, callers, 0)
				call := time.Duration(float64(callers) / rate * float64(time.Second))
				patient, impatient = patient+rate, impatient+hotKeyRate(n, callers, call)
			}
			b.ReportMetric(patient/float64(b.N), "patient/s")
			b.ReportMetric(impatient/float64(b.N), "impatient/s")
			b.ReportMetric(impatient/patient, "ratio")
		})
	}
}

func openWorkerOverTCP(b *testing.B) *kv.Node {
	ids, o := []string{"a", "b", "c"}, Options{Cluster: "bench"}
	for _, id := range ids {
		o.Peers = append(o.Peers, id+"="+testport.Addr(b))
	}
	open := func(o Options) *Host {
		h, err := Open(b.Context(), o)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { h.Close() })
		return h
	}
	var hosts []*Host
	for _, id := range ids {
		o := o
		o.ID, o.Dir = id, b.TempDir()
		hosts = append(hosts, open(o))
	}
	for _, h := range hosts {
		if err := h.Ready(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	return open(o).Node()
}

// hotKeyRate returns the commits of half a second, for each second. If cancelWithin is not 0, the
// callers are impatient.
func hotKeyRate(n *kv.Node, callers int, cancelWithin time.Duration) float64 {
	const lasts = 500 * time.Millisecond
	all, stop := context.WithTimeout(context.Background(), lasts)
	defer stop()
	var done atomic.Int64
	var wg sync.WaitGroup
	call := func() error {
		ctx := context.Background()
		if cancelWithin > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			if rand.IntN(10) == 0 {
				defer time.AfterFunc(rand.N(cancelWithin), cancel).Stop()
			}
		}
		return n.Transact(ctx, func(tx *kv.Tx) error {
			_, _ = tx.Get([]byte("hot"))
			tx.Add([]byte("hot"), 1)
			return nil
		})
	}
	for range callers {
		wg.Go(func() {
			for all.Err() == nil {
				if call() == nil && all.Err() == nil {
					done.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return float64(done.Load()) / lasts.Seconds()
}
