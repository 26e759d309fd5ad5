//go:build heavy

package badger

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/internal/storage/badger/budget"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func memtableOf(e *Engine) int64 { return e.cur.Load().db.Opts().MemTableSize }

// refusedByV06 reports whether META has a format above the last one of v0.6.
func refusedByV06(t *testing.T, dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, datadir.MetaFile))
	check(t, err)
	var m datadir.Meta
	check(t, json.Unmarshal(b, &m))
	return m.Format > 8
}

// v0.6 would end its process on the log of a large memtable, so it must refuse the directory.
func TestLargeMemtablesRaiseTheFormatUntilClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Dir: t.TempDir(), MinFree: -1, Member: true, Incarnation: 1, Hooks: realSizes}
		o.Memory = budget.New(1<<40, 0)
		e := openTest(t, o)
		if size := memtableOf(e); size != budget.LargeMemtable || !refusedByV06(t, o.Dir) {
			t.Errorf("a memtable has %d bytes, or v0.6 is let in", size)
		}
		if check(t, e.Close()); refusedByV06(t, o.Dir) {
			t.Error("v0.6 is kept out of a directory without logs")
		}
	})
}

// A process is killed with a full large memtable. The next one has the smallest, and so has one
// after a start that has only read the log.
func TestRestartWithLessMemory(t *testing.T) {
	testkit.Slow(t)
	keys, err := crypt.NewKeys(bytes.Repeat([]byte{7}, 32))
	check(t, err)
	for _, c := range []struct {
		keys crypt.Keys
		cut  bool
	}{{nil, false}, {nil, true}, {keys, false}} {
		o := Options{Dir: t.TempDir(), MinFree: -1, Keys: c.keys, Hooks: realSizes}
		o.Memory = budget.New(1<<40, 0)
		e := openTest(t, o)
		count := 11_000
		if c.cut {
			count = 5500 // its log is then shorter than the file of a small memtable
		}
		for part := range slices.Chunk(numbered("k%d", 0, count), 500) {
			setAll(t, e, part, strings.Repeat("v", 900))
		}
		check(t, e.catchUp())
		if tables := e.cur.Load().db.Tables(); len(tables) > 0 {
			t.Fatalf("the memtable has become %d tables", len(tables))
		}
		o.Dir, o.Memory = copyOf(t, o.Dir), budget.New(64<<20, 0)
		check(t, e.Close())
		if c.cut {
			cutZeros(t, files(t, o.Dir, "*.mem")[0])
		}
		e = openTest(t, o)
		if got := e.Stats().Entries; got != int64(count) || memtableOf(e) != budget.SmallMemtable {
			t.Errorf("got %d of %d entries, and memtables of %d bytes", got, count, memtableOf(e))
		}
		checkIndexed(t, e)
	}
}

// cutZeros leaves a log as Badger does when it has read it.
func cutZeros(t *testing.T, path string) {
	b, err := os.ReadFile(path)
	check(t, err)
	check(t, os.Truncate(path, int64(len(bytes.TrimRight(b, "\x00")))))
}

// Badger's buffers follow the size of its tables. Under a tight budget that is the same on all
// levels.
func TestTablesDoNotGrowUnderATightBudget(t *testing.T) {
	e := openTest(t, Options{Memory: budget.New(320<<20, 0), Hooks: realSizes})
	if o := e.cur.Load().db.Opts(); o.BaseTableSize != 4<<20 || o.TableSizeMultiplier != 1 {
		t.Errorf("tables have %d bytes, times %d on each level",
			o.BaseTableSize, o.TableSizeMultiplier)
	}
}

// Each table takes a descriptor and two maps, of which Linux gives a process 65,530.
func TestTablesOfALargeStoreGrow(t *testing.T) {
	e := openTest(t, Options{Memory: budget.New(160<<20, 0), Hooks: realSizes})
	dir := t.TempDir()
	for _, name := range numbered("%06d.sst", 0, 100) {
		check(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		check(t, os.Truncate(filepath.Join(dir, name), 64<<20))
	}
	if o := e.sizedOptions(dir, nil); o.TableSizeMultiplier == 1 {
		t.Errorf("a store of 6 GiB gets tables of %d bytes on all levels", o.BaseTableSize)
	}
}
