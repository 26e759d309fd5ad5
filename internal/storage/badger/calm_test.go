package badger

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/synctest"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Nine idle engines take little heap: new ones, one that was busy, and one that gets a few writes.
// What the memtables held meanwhile survives the death of the process.
func TestIdleEnginesAreSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := liveHeap()
		var all []*Engine
		expectSmall := func(when string) {
			t.Helper()
			const each = 5 << 20
			if took := liveHeap() - before; took > int64(len(all))*each {
				t.Errorf("%s: %d engines take %d MiB", when, len(all), took>>20)
			}
		}
		for range 9 {
			e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1, Hooks: realSizes})
			defer e.Close()
			all = append(all, e)
		}
		expectSmall("new")

		bulk(t, all[0], 0, 1000)
		s, e := script{seed: 1, keys: 2000, long: true}, all[1]
		for lsn := range cluster.LSN(6000) { // more than a small memtable holds
			check(t, s.apply(e, lsn+1))
			if lsn%200 == 199 {
				check(t, e.Flush(t.Context()))
				time.Sleep(renewEvery)
			}
		}
		time.Sleep(3 * calmEvery * renewEvery)
		synctest.Wait()
		expectSmall("used")

		crashed := openTest(t, Options{Dir: copyOf(t, e.o.Dir), Hooks: realSizes})
		if lsn := crashed.Base().LSN; lsn != 6000 {
			t.Errorf("the copy is at %d", lsn)
		}
		s.model().check(t, crashed)
	})
}

// Badger has no memtable after it could not make the next log. That is a fault, and no panic.
func TestCalmEngineCannotMakeALog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1, Hooks: realSizes})
		defer e.Close()
		for lsn := cluster.LSN(0); e.written.Load() < guard.SmallBytes; {
			lsn = bulk(t, e, lsn, 1000)
		}
		for id := range 50 {
			_ = os.Mkdir(filepath.Join(storeDir(e), fmt.Sprintf("%05d.mem", id)), 0o755)
		}
		time.Sleep(4 * calmEvery * renewEvery)
		if e.Fault() == nil {
			t.Error("the engine goes on")
		}
	})
}
