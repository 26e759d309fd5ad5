//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

var costJobs = flag.Int("jobs", 100_000, "length of the long queue in BenchmarkJob")

// BenchmarkJob reports the time for each of 10,000 jobs on disk: in a new queue, at the head of a
// long one, and after that one has been worked off. Each time includes the start of Work.
func BenchmarkJob(b *testing.B) {
	const measured = 10_000
	n, err := kv.Open(b.Context(), kv.Options{Dir: b.TempDir(), Sync: kv.SyncNever})
	must(b, err)
	defer n.Close()
	q := New[int]("q", Options{})
	fill := func(count int) {
		for range count / 1000 {
			must(b, n.Transact(b.Context(), func(tx *kv.Tx) (err error) {
				for i := range 1000 {
					err = errors.Join(err, q.Put(tx, i))
				}
				return err
			}))
		}
	}
	total := new(atomic.Int64)
	workUntil := func(count int, unit string) {
		ctx, stop := context.WithCancel(b.Context())
		defer stop()
		began, before := time.Now(), total.Load()
		_ = q.Work(ctx, n, 32, func(context.Context, *Job[int]) error {
			if total.Add(1) == int64(count) {
				stop()
			}
			return nil
		})
		b.ReportMetric(float64(time.Since(began).Microseconds())/float64(total.Load()-before), unit)
	}
	fill(measured)
	workUntil(measured, "µs-new")
	fill(*costJobs + measured)
	workUntil(2*measured, "µs-long")
	workUntil(2*measured+*costJobs, "µs-draining")
	fill(measured)
	workUntil(3*measured+*costJobs, "µs-afterwards")
}

// BenchmarkLanes reports the time for each of 10,000 jobs on disk, and that of Stats before them.
func BenchmarkLanes(b *testing.B) {
	const jobs = 10_000
	for _, c := range []struct{ lanes, perLane int }{{1, 0}, {100, 0}, {100, 2}, {jobs, 0}} {
		b.Run(fmt.Sprintf("lanes=%d/PerLane=%d", c.lanes, c.perLane), func(b *testing.B) {
			n, err := kv.Open(b.Context(), kv.Options{Dir: b.TempDir(), Sync: kv.SyncNever})
			must(b, err)
			defer n.Close()
			q := New[int]("q", Options{PerLane: c.perLane})
			putMany(b, n, q, jobs, func(i int) any { return i % c.lanes })
			began := time.Now()
			_, err = q.Stats(b.Context(), n)
			must(b, err)
			b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms-stats")
			ctx, stop := context.WithCancel(b.Context())
			defer stop()
			var done atomic.Int64
			began = time.Now()
			_ = q.Work(ctx, n, 32, func(context.Context, *Job[int]) error {
				if done.Add(1) == jobs {
					stop()
				}
				return nil
			})
			b.ReportMetric(float64(time.Since(began).Microseconds())/jobs, "µs-job")
		})
	}
}
