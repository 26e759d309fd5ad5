//go:build heavy

package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// bulk writes so many times 4 kB, in four entries each, which lie in the tables. 1,000 fill a
// memtable of smallSizes.
func bulk(t testing.TB, e *Engine, lsn cluster.LSN, n int) cluster.LSN {
	t.Helper()
	value := bytes.Repeat([]byte("v"), 970)
	for i := 0; i < n; i += 50 {
		var recs []record.Record
		for j := range 200 {
			key := fmt.Appendf(nil, "{bulk}%d", 4*i+j)
			recs = append(recs, record.Record{Slot: cluster.KeySlot(key), Key: key, Value: value})
		}
		lsn++
		if e.Pace(t.Context()) != nil || applyEntry(e, lsn, recs) != nil {
			return lsn
		}
	}
	_ = e.Flush(t.Context())
	return lsn
}

func openAt(t testing.TB, o Options) *Engine {
	t.Helper()
	o.Node = "node"
	e, err := openCheap(t.Context(), o)
	check(t, err)
	check(t, e.SetHistory(stepsHistory(t, 1)))
	return e
}

// storeDir is where an engine's database lies.
func storeDir(e *Engine) string { return e.cur.Load().dir }

// tableBulk is how many bulk entries fill a memtable of smallTables.
var tableBulk = testkit.BySize(500, 500, 2000)

// smallTables lets a database compact four memtables, and fewer only when asked.
func smallTables(o badger.Options) badger.Options {
	return o.WithMemTableSize(int64(tableBulk/250) << 20).WithNumLevelZeroTables(4)
}

// compacted opens an engine whose database has been compacted once, and has got another table
// since. It needs a bubble, because Badger's compactors sleep for up to a second at first.
func compacted(t testing.TB) (*Engine, *content) {
	t.Helper()
	e := openAt(t, Options{Dir: t.TempDir(), Hooks: Hooks{Badger: smallTables}})
	c := e.cur.Load()
	bulk(t, e, 0, 5*tableBulk)
	for done := 0; done == 0; time.Sleep(time.Second) {
		done = c.monitor.Compactions()
	}
	bulk(t, e, e.Base().LSN, tableBulk*3/2)
	for flushed := false; !flushed; synctest.Wait() {
		logs, err := filepath.Glob(filepath.Join(c.dir, "*.mem"))
		check(t, err)
		flushed = len(logs) == 1
	}
	check(t, e.queue.Err())
	return e, c
}

// A compaction that cannot make a table drops its keys. The node is Failed when it has ended.
func TestLostTable(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, testLostTable)
}

func testLostTable(t *testing.T) {
	e, c := compacted(t)
	defer e.Close()
	last := uint64(0)
	for _, tab := range c.db.Tables() {
		last = max(last, tab.ID)
	}
	for id := last + 1; id < last+100; id++ { // in the place of the next tables
		path := filepath.Join(c.dir, fmt.Sprintf("%06d.sst", id))
		check(t, os.MkdirAll(path, 0o755))
		defer os.Remove(path)
	}
	_ = c.db.Flatten(1)
	if err := e.queue.Err(); !errors.Is(err, storage.ErrDisk) ||
		!strings.Contains(err.Error(), "compaction") {
		t.Errorf("after a lost table: %v", err)
	}
}

// Badger has nothing to write to when it cannot make the next write-ahead log, and reads through a
// nil pointer. The node is Failed, and reads say so.
func TestLogThatCannotBeMade(t *testing.T) {
	e := openAt(t, Options{Dir: t.TempDir()})
	defer e.Close()
	lsn := bulk(t, e, 0, 100)
	for id := range 50 {
		_ = os.Mkdir(filepath.Join(storeDir(e), fmt.Sprintf("%05d.mem", id)), 0o755)
	}
	bulk(t, e, lsn, 10_000)
	if err := e.queue.Err(); err == nil {
		t.Fatal("all was committed")
	}
	key := []byte("{bulk}1")
	for range 3 {
		if _, ok, err := e.Get(cluster.KeySlot(key), key, nil); err == nil && !ok {
			t.Error("an entry is gone without an error")
		}
		_, _, _ = e.Scan(cluster.KeySlot(key), nil, nil, 10, 1<<20)
	}
}

// A page of a table that the disk does not give back is an error of the read.
func TestUnreadablePage(t *testing.T) {
	dir := t.TempDir()
	e := openAt(t, Options{Dir: dir})
	bulk(t, e, 0, 1000)
	check(t, e.Close())
	e, err := openCheap(t.Context(), Options{Dir: dir})
	check(t, err)
	defer e.Close()
	tables, err := filepath.Glob(filepath.Join(storeDir(e), "*.sst"))
	check(t, err)
	key := []byte("{bulk}1")
	_, _, err = e.Get(cluster.KeySlot(key), []byte("{bulk}2"), nil) // maps the table while it is whole
	check(t, err)
	for _, path := range tables {
		check(t, os.Truncate(path, 0))
	}
	if _, _, err := e.Get(cluster.KeySlot(key), key, nil); !errors.Is(err, storage.ErrDisk) ||
		len(tables) == 0 {
		t.Errorf("a read of %d tables that are gone: %v", len(tables), err)
	}
	if err := e.queue.Err(); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("the node goes on: %v", err)
	}
}

// Whatever DISCARD holds, the database opens, works and closes.
func TestDamagedDiscard(t *testing.T) {
	dir := t.TempDir()
	e := openAt(t, Options{Dir: dir})
	path, lsn := filepath.Join(storeDir(e), guard.DiscardFile), bulk(t, e, 0, 50)
	check(t, e.Close())
	huge := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, 1), 1<<63)
	for what, make := range map[string]func() error{
		"cut short": func() error { return os.WriteFile(path, huge[:9], 0o600) },
		"impossible": func() error {
			return os.WriteFile(path, bytes.Repeat(huge, guard.DiscardSize/guard.DiscardEntry),
				0o600)
		},
		"another's": func() error {
			return os.WriteFile(path, bytes.Repeat([]byte("text"), 1000), 0o600)
		},
		"not to be opened": func() error {
			return errors.Join(os.Remove(path), os.Mkdir(path, 0o700))
		},
		"not there any more": func() error { return os.RemoveAll(path) },
	} {
		check(t, os.RemoveAll(path))
		check(t, os.WriteFile(path, nil, 0o600))
		check(t, make())
		e, err := openCheap(t.Context(), Options{Dir: dir})
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		lsn = bulk(t, e, lsn, 50)
		if err := e.Close(); err != nil {
			t.Errorf("%s: close: %v", what, err)
		}
	}
}

// seenNames is what a directory held when it was flushed last.
type seenNames struct {
	unflushed
	mu   sync.Mutex
	seen map[string]string
}

func (s *seenNames) Sync(path string) error {
	list, _ := os.ReadDir(path)
	var names []string
	for _, f := range list {
		names = append(names, f.Name())
	}
	s.mu.Lock()
	s.seen[path] = strings.Join(names, " ")
	s.mu.Unlock()
	return s.unflushed.Sync(path)
}

// With SyncAlways a file is named by its directory, for good, before anything in it is
// acknowledged.
func TestNamesAreFlushed(t *testing.T) {
	fs := &seenNames{seen: map[string]string{}}
	e := openAt(t, Options{Dir: t.TempDir(), Sync: Sync{Mode: SyncAlways}, Hooks: Hooks{FS: fs}})
	defer e.Close()
	bulk(t, e, 0, 10)
	check(t, e.Flush(t.Context()))
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if !strings.Contains(fs.seen[storeDir(e)], ".journal") {
		t.Errorf("the journal holds what was acknowledged, and its directory was not flushed")
	}
}
