package badger

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// useDisk makes t.TempDir use a real disk at every size, for a test about the file system.
func useDisk(t *testing.T) { t.Setenv("TMPDIR", diskTempDir) }

// Badger flushes through its memory maps, which no hook sees. So the test looks at the option.
func TestValueLogIsFlushedIfItHasChanged(t *testing.T) {
	e := openAt(t, Options{Dir: t.TempDir(), Sync: Sync{Mode: SyncAlways}})
	defer e.Close()
	flushes := reflect.ValueOf(e.cur.Load().db).Elem().FieldByName("vlog").FieldByName("opt").
		FieldByName("SyncWrites")
	seen := map[bool]bool{}
	for i := range 40 {
		lsn, key := cluster.LSN(i+1), []byte{byte(i)}
		rec := record.Record{LSN: lsn, Slot: cluster.KeySlot(key), Key: key,
			Value: make([]byte, layout.ValueThreshold-i)}
		e.Lock(rec.Slot.Shard())
		check(t, e.Apply(lsn, []record.Record{rec}))
		e.Unlock(rec.Slot.Shard())
		check(t, e.Flush(t.Context()))
		txn := e.cur.Load().read(latest)
		it, err := txn.Get(layout.Key(nil, rec.Slot, key))
		check(t, err)
		const valuePointer = 1 << 1 // in Badger's own flags
		inLog := reflect.ValueOf(it).Elem().FieldByName("meta").Uint()&valuePointer != 0
		txn.Discard()
		if seen[inLog] = true; flushes.Bool() != inLog {
			t.Errorf("%d bytes: in the value log: %v; flushed: %v", len(rec.Value), inLog, !inLog)
		}
	}
	if len(seen) != 2 {
		t.Errorf("all values were of one kind: %v", seen)
	}
}

func TestFlushedLogGetsItsBlocksInAdvance(t *testing.T) {
	useDisk(t)
	e := openAt(t, Options{Dir: t.TempDir(), Sync: Sync{Mode: SyncAlways}})
	defer e.Close()
	bulk(t, e, 0, 250)
	check(t, e.Flush(t.Context()))
	logs, err := filepath.Glob(filepath.Join(storeDir(e), "*.mem"))
	check(t, err)
	info, err := os.Stat(logs[len(logs)-1])
	check(t, err)
	if taken := datadir.TakenBytes(info); taken < 2<<20 {
		t.Errorf("the write-ahead log takes %d bytes", taken)
	}
}
