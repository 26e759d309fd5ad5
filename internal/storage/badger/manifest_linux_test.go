//go:build heavy

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// noWrites makes each write to an open file of this process fail, until restore is called.
func noWrites(t *testing.T, path string) (restore func()) {
	t.Helper()
	links, err := filepath.Glob("/proc/self/fd/*")
	check(t, err)
	for _, link := range links {
		if to, _ := os.Readlink(link); to != path {
			continue
		}
		f, err := os.Open(path)
		check(t, err)
		fd := 0
		for _, digit := range strings.TrimPrefix(link, "/proc/self/fd/") {
			fd = 10*fd + int(digit-'0')
		}
		was, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		check(t, err)
		check(t, unix.Dup3(int(f.Fd()), fd, unix.O_CLOEXEC))
		check(t, f.Close())
		return func() {
			check(t, unix.Dup3(was, fd, unix.O_CLOEXEC))
			check(t, unix.Close(was))
		}
	}
	t.Fatalf("%s is not open", path)
	return nil
}

// A compaction cannot write the list of tables. The engine accepts nothing more, because the list
// may name tables that are gone.
func TestListOfTablesCannotBeWritten(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, testListOfTables)
}

func testListOfTables(t *testing.T) {
	e, c := compacted(t)
	lsn := e.Base().LSN
	restore := noWrites(t, filepath.Join(c.dir, guard.ManifestFile))
	if err := c.db.Flatten(1); err == nil {
		t.Error("there was no compaction")
	}
	if err := e.queue.Err(); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("the engine goes on: %v", err)
	}
	restore()
	dir := e.o.Dir
	_ = e.Close()
	e = openAt(t, Options{Dir: dir, Hooks: Hooks{Badger: smallTables}})
	if got := e.Base().LSN; got != lsn {
		t.Errorf("%d records are left of %d", got, lsn)
	}
	check(t, e.Close())
}
