//go:build heavy

package badger

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// Badger would end the process if it wrote its memtable to a full disk. Close returns an error
// instead, and finishes when there is space again.
func TestCloseOnAFullDiskWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
		l.write(false, "a")
		var free atomic.Int64
		l.e.cur.Load().free = func(string) (int64, error) { return free.Load(), nil }
		if err := l.e.Close(); !errors.Is(err, storage.ErrDisk) {
			t.Fatalf("Close on a full disk: %v", err)
		}
		free.Store(1 << 30)
		time.Sleep(time.Minute)
		l.e = openTest(t, Options{Dir: l.e.o.Dir})
		l.first("a")
	})
}

func TestReplacedDatabaseWaitsForNoSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
		bulk(t, e, 0, 1000)
		old := e.cur.Load()
		var free atomic.Int64
		free.Store(32 << 10)
		old.free = func(string) (int64, error) { return free.Load(), nil }
		if old.roomForMemtables() == nil {
			t.Error("the disk has space")
		}
		check(t, e.Reset())
		time.Sleep(time.Minute)
		if _, err := os.Stat(old.dir); err == nil || e.queue.Err() != nil {
			t.Errorf("the old database is still there, or the engine has failed: %v", e.queue.Err())
		}
		free.Store(1 << 30)
		check(t, e.Close())
	})
}

// The disk becomes full after a commit, and before Badger has got that.
func TestBadgerGetsNothingOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, lsn, k := beforePowerLoss(t), cluster.LSN(1), []byte("k")
		e := openAt(t, o)
		var free atomic.Int64
		check(t, e.do(func(c *content) error {
			c.free = func(string) (int64, error) { return free.Load(), nil }
			return nil
		}))
		check(t, applyEntry(e, lsn, []record.Record{{Slot: cluster.KeySlot(k), Key: k}}))
		if time.Sleep(time.Second); !errors.Is(e.Fault(), storage.ErrDisk) {
			t.Errorf("the fault is %v", e.Fault())
		}
		free.Store(1 << 40)
		_ = e.Close()
		if got := openTest(t, o).Base().LSN; got != lsn {
			t.Errorf("the store opens at %d, want %d", got, lsn)
		}
	})
}

// A purge waits while the disk is full. But if the disk fills after the purge has looked, the
// database takes nothing more, and the engine has to say so.
func TestPurgeOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen, free atomic.Int64
		seen.Store(1 << 40)
		hooks := Hooks{Free: func() (int64, error) { return seen.Load(), nil }}
		l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: 1 << 20, Hooks: hooks})}
		defer func() { free.Store(1 << 40); _ = l.e.Close() }()
		l.write(false, "a")
		l.write(true, "a")
		time.Sleep(time.Second)
		check(t, l.e.do(func(c *content) error {
			c.free = func(string) (int64, error) { return free.Load(), nil }
			return nil
		}))
		seen.Store(0)
		if err := errors.Join(l.e.Purge(l.lsn, 0), l.e.Fault()); err != nil {
			t.Errorf("on a disk that is known to be full: %v", err)
		}
		seen.Store(1 << 40)
		if err := l.e.Purge(l.lsn, 0); err == nil || !errors.Is(l.e.Fault(), storage.ErrDisk) {
			t.Errorf("on a disk that has just filled: %v, and the fault is %v", err, l.e.Fault())
		}
	})
}
