package badger

import (
	"errors"
	"os"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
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
