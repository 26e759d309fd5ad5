//go:build heavy

package badger

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/budget"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Nine further idle engines of a host take at most 80 MiB of heap: new ones, one that was busy, and
// one that gets a few writes. What the memtables held meanwhile survives the death of the process.
func TestIdleEnginesAreSmall(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		before := liveHeap()
		var all []*Engine
		expectSmall := func(when string) {
			t.Helper()
			if took := liveHeap() - before; took > 80<<20 {
				t.Errorf("%s: %d engines take %d MiB", when, len(all), took>>20)
			}
		}
		host := budget.New(1<<40, 0)
		for range 2 { // a host's first two copies get memtables of twice the size
			host.Join()
		}
		for range 9 {
			e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1, Hooks: realSizes, Memory: host})
			defer e.Close()
			all = append(all, e)
		}
		expectSmall("new")

		bulk(t, all[0], 0, 1000)
		s, e := script{seed: 1, keys: 2000, long: true}, all[1]
		for lsn := range cluster.LSN(6000) { // more than a memtable holds
			check(t, s.apply(e, lsn+1))
			if lsn%200 == 199 {
				check(t, e.Flush(t.Context()))
				time.Sleep(renewEvery)
			}
		}
		sleepAndSettle(2 * safeAfter)
		expectSmall("used")

		crashed := openTest(t, Options{Dir: copyOf(t, e.o.Dir), Hooks: realSizes})
		if lsn := crashed.Base().LSN; lsn != 6000 {
			t.Errorf("the copy is at %d", lsn)
		}
		s.model().check(t, crashed)
	})
}
