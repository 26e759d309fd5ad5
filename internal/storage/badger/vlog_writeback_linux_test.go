package badger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// A value log is written out while it grows, so that little is left when Badger flushes it. That
// changes no value, and takes no space.
func TestValueLogIsWrittenBack(t *testing.T) {
	useDisk(t)
	const values, size = 40, 1 << 20
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
	l := &longValues{t: t, e: e, rnd: rand.New(rand.NewPCG(1, 0)), want: map[string][]byte{}}
	for i := range values {
		l.write(fmt.Sprint("k", i), size)
	}
	check(t, e.Flush(t.Context()))
	_, newest, err := finishedLogs(storeDir(e))
	check(t, err)
	f, err := os.Open(vlog.Path(storeDir(e), newest))
	check(t, err)
	defer f.Close()
	began := time.Now()
	for ; e.writeBack.seen.Load() < taken(t, e)-2*writeBackEvery; runtime.Gosched() {
		if time.Since(began) > time.Minute {
			t.Fatalf("the last write-back was at %d bytes", e.writeBack.seen.Load())
		}
	}
	if dirty := dirtyBytes(t, f); dirty > values*size/2 {
		t.Errorf("%d bytes of the value log are not being written", dirty)
	}
	if got := taken(t, e); got > values*size+2*vlog.HugePage {
		t.Errorf("%d bytes of values take %d", values*size, got)
	}
	l.verify()
	check(t, e.Close())
}

// dirtyBytes returns how much of a file the kernel has not begun to write. It returns 0 where the
// kernel does not tell: before Linux 6.5, and in some containers.
func dirtyBytes(t *testing.T, f *os.File) int {
	var stat unix.Cachestat_t
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &stat, 0)
	if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, unix.EPERM) {
		check(t, err)
	}
	return int(stat.Dirty) * os.Getpagesize()
}
