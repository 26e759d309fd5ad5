//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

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
