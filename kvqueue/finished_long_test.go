//go:build heavy && long && unix

package kvqueue

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

var finishedJobs = flag.Int("finished", 1_000_000, "jobs of TestManyFinishedJobs")

// Time is virtual, so no record expires before the last job is done. The processor times are only
// logged, because they depend on the machine.
func TestManyFinishedJobs(t *testing.T) { kvtest.Bubble(t, manyFinishedJobs) }

func manyFinishedJobs(t *testing.T) {
	const measured, keep = 5000, 5 * time.Minute
	n, err := kv.Open(t.Context(), kv.Options{Dir: t.TempDir(), Sync: kv.SyncNever})
	must(t, err)
	defer n.Close()
	run := func(count int, keep time.Duration) (perJob time.Duration) {
		q := New[string]("q", Options{KeepDone: keep})
		for range count / 1000 {
			transact(t, n, func(tx *kv.Tx) (err error) {
				for range 1000 {
					err = errors.Join(err, q.Put(tx, rand.Text()+rand.Text()+rand.Text()))
				}
				return err
			})
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var done atomic.Int64
		began := cpuTime(t)
		_ = q.Work(ctx, n, 32, func(context.Context, *Job[string]) error {
			if done.Add(1) == int64(count) {
				stop()
			}
			return nil
		})
		return (cpuTime(t) - began) / time.Duration(count)
	}
	plain, first := run(measured, 0), run(measured, keep)
	for range *finishedJobs / measured {
		run(measured, keep)
		time.Sleep(time.Second)
	}
	t.Logf("processor time for a job: %v without KeepDone, %v with it, %v beside %d finished ones",
		plain, first, run(measured, keep), *finishedJobs)

	time.Sleep(time.Minute)
	full := n.Status()
	if full.Keys < int64(*finishedJobs) {
		t.Fatalf("got %d records, want %d", full.Keys, *finishedJobs)
	}
	time.Sleep(keep)
	within(t, time.Minute, "no record", func() bool { return n.Status().Keys < 10 })
	defer func() {
		t.Logf("%d MB on disk, were %d", n.Status().DiskBytes>>20, full.DiskBytes>>20)
	}()
	// The journal keeps 64 MiB however small the store is, and 16 MiB of tombstones stay too.
	within(t, 10*time.Minute, "the space", func() bool {
		return n.Status().DiskBytes < max(full.DiskBytes/4, 128<<20)
	})
}

func cpuTime(t *testing.T) time.Duration {
	var used syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
