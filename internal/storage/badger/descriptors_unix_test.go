//go:build heavy && linux

package badger

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// noFiles is for fewFiles. It also takes away the free numbers between those in use.
const noFiles = -1 << 20

// fewFiles leaves this process so many file descriptors, until more is called.
func fewFiles(t testing.TB, n int) (more func()) {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	check(t, err)
	var was unix.Rlimit
	check(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &was))
	check(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{
		Cur: uint64(max(len(list)+n, 0)), Max: was.Max,
	}))
	more = func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &was) }
	t.Cleanup(more)
	return more
}

// While hardly any file descriptor is left commits wait. They go on when there are some.
func TestCommitsWaitForFiles(t *testing.T) { synctest.Test(t, testCommitsWaitForFiles) }

func testCommitsWaitForFiles(t *testing.T) {
	n := testkit.BySize(2500, 2500, 10_000) // more than two memtables
	e := openAt(t, Options{Dir: t.TempDir()})
	defer e.Close()
	more := fewFiles(t, guard.SpareFiles/2)
	time.Sleep(guard.FilesEvery) // the next commit checks again
	done := make(chan struct{})
	go func() {
		defer close(done)
		bulk(t, e, 0, n)
	}()
	for !e.files.Scarce.Load() {
		time.Sleep(guard.FilesEvery)
	}
	select {
	case <-done:
		t.Error("all was committed")
	default:
	}
	more()
	<-done
	if err := e.Flush(t.Context()); err != nil || e.Stats().Entries != int64(4*n) {
		t.Errorf("%d entries, %v", e.Stats().Entries, err)
	}
}

// Compactions wait, too: without a file they would lose what they compact.
func TestCompactionsWaitForFiles(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, testCompactionsWaitForFiles)
}

func testCompactionsWaitForFiles(t *testing.T) {
	e, c := compacted(t)
	defer e.Close()
	more := fewFiles(t, guard.SpareFiles/2)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.db.Flatten(1)
	}()
	for !e.files.Scarce.Load() {
		time.Sleep(guard.FilesEvery)
	}
	more()
	<-done
	check(t, e.queue.Err())
	check(t, e.Close())
	e, err := openCheap(t.Context(), e.o) // counts
	check(t, err)
	check(t, e.Close())
}

// Without file descriptors nothing opens, and the process lives.
func TestOpenWithoutFiles(t *testing.T) {
	dir := t.TempDir()
	e := openAt(t, Options{Dir: dir})
	stride := testkit.BySize(3, 3, 1)
	for n := 0; n <= 69; n += stride {
		more := fewFiles(t, n)
		err := e.Reset()
		more()
		if err != nil && !errors.Is(err, storage.ErrDisk) {
			t.Errorf("%d left: reset: %v", n, err)
		}
		if n == 69 && err != nil {
			t.Errorf("%d are not enough: %v", n, err)
		}
	}
	check(t, e.Close())
	for n := range 20 {
		more := fewFiles(t, 2*n)
		e, err := openCheap(t.Context(), Options{Dir: dir})
		more()
		if err == nil {
			check(t, e.Close())
		} else if !errors.Is(err, storage.ErrDisk) {
			t.Errorf("%d left: open: %v", 2*n, err)
		}
	}
}

// A read that cannot be verified fails. One of a table that the checks know needs no descriptor.
func TestReadWithoutFiles(t *testing.T) {
	eachRead(t, func(t *testing.T, read func(*Engine) error) {
		e := withYoungTable(t)
		flip := balanceFlip(t, e.o.Dir)
		flip()
		more := fewFiles(t, noFiles)
		err := read(e)
		more()
		if !errors.Is(err, storage.ErrDisk) || !errors.Is(err, unix.EMFILE) {
			t.Errorf("got %v", err)
		}
		flip()
		check(t, read(e))
		defer fewFiles(t, noFiles)()
		check(t, read(e))
	})
}
