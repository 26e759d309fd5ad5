//go:build heavy

package badger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// Tests that fill value logs scale the logs, the values and the disk alike.
var (
	largeValue = testkit.BySize(1<<18, 1<<18, 1<<20)
	logSize    = int64(largeValue) * (valueLogSize >> 20)
)

// logsOf gives the value logs a size.
func logsOf(size int64) Hooks {
	return Hooks{Badger: func(o badger.Options) badger.Options {
		return smallSizes(o).WithValueLogFileSize(size)
	}}
}

// longValues writes long values of a few keys again and again. Every tenth key is written once, and
// lives.
type longValues struct {
	t    testing.TB
	e    *Engine
	lsn  cluster.LSN
	rnd  *rand.Rand
	want map[string][]byte
}

func (l *longValues) write(key string, size int) {
	l.t.Helper()
	l.lsn++
	value := bytes.Repeat(fmt.Appendf(nil, "%08d", l.lsn), size/8) // none: a deletion
	k := []byte(key)
	check(l.t, l.e.Pace(l.t.Context()))
	check(l.t, applyEntry(l.e, l.lsn, []record.Record{
		{Slot: cluster.KeySlot(k), Key: k, Value: value, Tombstone: size == 0},
	}))
	l.want[key] = value
}

func (l *longValues) verify() {
	l.t.Helper()
	defer checkIndexed(l.t, l.e)
	check(l.t, l.e.Flush(l.t.Context()))
	for key, want := range l.want {
		got, ok, err := l.e.Get(cluster.KeySlot([]byte(key)), []byte(key), nil)
		if err != nil || (ok && !got.Tombstone) != (len(want) > 0) ||
			!bytes.Equal(got.Value, want) {
			l.t.Fatalf("%s has %d bytes %.10q, want %d %.10q (%v)",
				key, len(got.Value), got.Value, len(want), want, err)
		}
	}
}

// taken is what the value logs take.
func taken(t testing.TB, e *Engine) (sum int64) {
	t.Helper()
	logs, err := vlog.List(storeDir(e))
	check(t, err)
	for _, info := range logs {
		sum += datadir.TakenBytes(info)
	}
	return sum
}

// The space of long values that were replaced is given back, whether or not Badger ever compacts;
// those that live stay, and what was deleted stays gone, whatever writers do meanwhile, and after a
// restart.
func TestRoomOfReplacedValues(t *testing.T) { synctest.Test(t, testRoomOfReplacedValues) }

// The writer sleeps until the sweeper's next turn, so that both work at the same time.
func testRoomOfReplacedValues(t *testing.T) {
	logSize := testkit.BySize[int64](4<<20, 4<<20, valueLogSize) // far less than a round writes
	seed := testseed.For(t)
	t.Log("seed", seed)
	o := Options{Dir: t.TempDir(), MinFree: -1, Hooks: logsOf(logSize)}
	l := &longValues{
		t: t, e: openAt(t, o), rnd: rand.New(rand.NewPCG(seed, 0)), want: map[string][]byte{},
	}
	most := 2*logSize + 32<<20
	for round := range 2 {
		for i, wrote := 0, int64(0); i < 450 || wrote <= most; i++ {
			size := []int{5000, largeValue}[l.rnd.IntN(2)]
			wrote += int64(size)
			l.write(fmt.Sprint("k", l.rnd.IntN(4)), size)
			if i%10 == 0 {
				l.write(fmt.Sprint("alive", round, i), 8000)
				l.write(fmt.Sprint("gone", round, i), 8000)
			}
			if i%10 == 5 {
				l.write(fmt.Sprint("gone", round, i-5), 0)
			}
			if i%100 == 0 { // their tombstones go, too
				check(t, l.e.Flush(t.Context()))
				check(t, l.e.Purge(l.e.Base().LSN, 0))
				time.Sleep(renewEvery)
			}
		}
		check(t, l.e.Flush(t.Context()))
		for began := time.Now(); taken(t, l.e) > most; {
			time.Sleep(renewEvery)
			for range 200 {
				l.write(fmt.Sprint("k", l.rnd.IntN(4)), 5000)
			}
			if time.Since(began) > 30*time.Second {
				t.Fatalf("the value logs take %d bytes", taken(t, l.e))
			}
		}
		l.verify()
		check(t, l.e.cur.Load().db.Flatten(1))
		l.verify()
		check(t, l.e.Close())
		var err error
		l.e, err = openCheap(t.Context(), o)
		check(t, err)
		l.verify()
	}
	check(t, l.e.queue.Err())
	check(t, l.e.Close())
}

// smallDisk lets the value logs of a store be on a disk of that size. It returns what others take
// of it.
func smallDisk(o *Options, size int64) *atomic.Int64 {
	others, dir := new(atomic.Int64), o.Dir
	o.Hooks.Free = func() (int64, error) {
		logs, err := filepath.Glob(filepath.Join(dir, "store-*", "*.vlog"))
		free := size - others.Load()
		for _, log := range logs {
			if info, err := os.Stat(log); err == nil {
				free -= datadir.TakenBytes(info)
			}
		}
		return free, err
	}
	return others
}

// Long values are deleted on a disk that is nearly full, and nothing is written any more. Their
// space is given back, and writes are accepted again. If there is no space to write the rest again,
// that waits until there is.
func TestDeletedValuesMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const soon = 10 * renewEvery
		o := Options{Dir: t.TempDir(), MinFree: logSize, Hooks: logsOf(logSize)}
		others := smallDisk(&o, 5*logSize)
		l := &longValues{t: t, e: openAt(t, o), want: map[string][]byte{}}
		n := 0
		for ; l.e.Reserve(largeValue) == nil; n++ {
			l.write(fmt.Sprint("k", n), largeValue)
			check(t, l.e.Flush(t.Context()))
		}
		free, err := o.Hooks.Free()
		check(t, err)
		others.Store(free - o.MinFree - logSize/10)
		for i := range n {
			if i%4 > 0 {
				check(t, l.e.Reserve(0))
				l.write(fmt.Sprint("k", i), 0)
			}
		}
		if time.Sleep(soon); l.e.Reserve(largeValue) == nil {
			t.Error("there was room to write a quarter of a value log again")
		}
		others.Store(0)
		if time.Sleep(soon); l.e.Reserve(largeValue) != nil {
			t.Errorf("three of four of %d values are deleted, and the value logs take %d bytes",
				n, taken(t, l.e))
		}
		l.verify()
		check(t, l.e.Close())
	})
}

func put(t testing.TB, e *Engine, lsn *cluster.LSN, key string, size int) {
	t.Helper()
	*lsn++
	k := []byte(key)
	check(t, e.Pace(t.Context()))
	check(t, applyEntry(e, *lsn, []record.Record{
		{
			Slot: cluster.KeySlot(k), Key: k, Value: bytes.Repeat([]byte("v"), size),
			Tombstone: size == 0,
		},
	}))
	check(t, e.Flush(t.Context()))
}

// Badger empties a value log before it removes it, and may be killed in between.
func TestKilledWhileAValueLogGoes(t *testing.T) {
	same := Hooks{FileID: func(string) string { return "f" }, BootID: func() string { return "b" }}
	o := Options{Dir: t.TempDir(), MinFree: -1, Hooks: same}
	e := openAt(t, o)
	lsn := cluster.LSN(0)
	put(t, e, &lsn, "k", 9000)
	check(t, e.Close())
	e, err := openCheap(t.Context(), o) // META lists the value log
	check(t, err)
	put(t, e, &lsn, "k", 9000) // nothing lives in the first one
	check(t, e.secure(e.cur.Load()))
	for _, cut := range []bool{false, true} {
		died := filepath.Join(t.TempDir(), "died")
		check(t, dircopy.Copy(o.Dir, died))
		logs, _ := filepath.Glob(filepath.Join(died, "store-*", "*.vlog"))
		if cut {
			check(t, os.Truncate(logs[0], 0))
		}
		e2, err := openCheap(t.Context(), Options{Dir: died, MinFree: -1, Hooks: same})
		t.Logf("cut %v of %d logs: %v", cut, len(logs), err)
		if err != nil {
			t.Errorf("cut %v: %v", cut, err)
			continue
		}
		check(t, e2.Close())
	}
	check(t, e.Close())
}

// There is no end to the value logs that can go.
func TestMarkDead(t *testing.T) {
	dir := t.TempDir()
	check(t, guard.RenewDiscard(dir))
	for _, id := range []uint64{1, 65_535, 65_536, 65_537, 200_000} {
		check(t, guard.MarkDead(dir, id))
	}
}
