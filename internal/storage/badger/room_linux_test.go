//go:build heavy

package badger

import (
	"errors"
	"os"
	"sync"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Badger's own goroutine would get SIGBUS, as it does on a file system that has shut down.
func TestLogThatTakesNoWriteFailsOnlyTheStore(t *testing.T) {
	for _, pattern := range []string{"*.mem", "*.vlog"} {
		e, key := openAt(t, Options{Dir: t.TempDir(), MinFree: -1}), []byte("k")
		put(t, e, new(cluster.LSN), "first", 5000)
		check(t, os.Truncate(files(t, e.o.Dir, pattern)[0], 0))
		check(t, applyEntry(e, 2, []record.Record{
			{Slot: cluster.KeySlot(key), Key: key, Value: make([]byte, 5000)},
		}))
		if err := e.Flush(t.Context()); !errors.Is(err, storage.ErrDisk) {
			t.Errorf("%s: got %v", pattern, err)
		}
		_ = e.Close() // it reports the fault again
	}
}

// Badger's list of tables fails with a lock held, which the flush in its Close needs.
func TestCloseReturnsAfterATableWasCutShort(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	var closing sync.WaitGroup // each Close waits for guard.StallTimeout
	defer closing.Wait()
	for _, resets := range []bool{false, true} {
		o, lsn := Options{Dir: t.TempDir(), MinFree: -1}, new(cluster.LSN)
		e := openAt(t, o)
		put(t, e, lsn, "in a table", 100)
		check(t, e.Close())
		e = openAt(t, o)
		put(t, e, lsn, "in the memtable", 100)
		check(t, os.Truncate(files(t, o.Dir, "*.sst")[0], 0))
		c := e.cur.Load()
		c.tables()
		if err := c.monitor.Err(); !errors.Is(err, storage.ErrDisk) {
			t.Errorf("the store's fault is %v", err)
		}
		if resets {
			check(t, e.Reset())
		}
		closing.Go(func() {
			if err := e.Close(); !errors.Is(err, storage.ErrDisk) {
				t.Errorf("with a Reset %v, Close got %v", resets, err)
			}
		})
	}
}
