package badger

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/storage"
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
