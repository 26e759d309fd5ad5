package guard

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// While Badger goes from one log to the next, a commit needs no block that Make has not allocated.
func TestRoomStaysAheadOfBadger(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(1 << 20).
		WithValueThreshold(1 << 10).WithValueLogFileSize(3 << 20))
	must(err)
	defer db.Close()
	room, err := NewRoom(dir)
	must(err)
	const pairs, key, short, long, pointer = 40, 8, 900, 3000, 12
	for i := range 80 {
		must(room.Make(pairs*(short+pointer+2*(key+EntryOverhead)), pairs*(long+key+EntryOverhead)))
		before := takenByLogs(dir)
		must(db.Update(func(txn *badger.Txn) error {
			for k := range 2 * pairs {
				must(txn.Set(fmt.Appendf(nil, "%4d%4d", i, k), make([]byte, []int{short, long}[k%2])))
			}
			return nil
		}))
		for name, taken := range takenByLogs(dir) {
			const extents = 8 << 10 // the file system's own blocks for the file
			if was, ok := before[name]; ok && taken > was+extents {
				t.Fatalf("commit %d lets %s grow from %d to %d bytes", i, name, was, taken)
			}
		}
	}
	if room.writeAhead.number < 3 || room.values.number < 3 {
		t.Errorf("Badger has begun too few logs: %+v", room)
	}
}

// takenByLogs returns how many bytes of the disk each log takes.
func takenByLogs(dir string) map[string]int64 {
	taken := map[string]int64{}
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		ext := filepath.Ext(f.Name())
		if info, err := f.Info(); err == nil && (ext == ".mem" || ext == ".vlog") {
			taken[f.Name()] = info.Sys().(*syscall.Stat_t).Blocks * 512
		}
	}
	return taken
}
