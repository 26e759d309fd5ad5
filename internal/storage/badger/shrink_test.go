//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// shortValues is a store of 14 MB in short values, on several levels.
type shortValues struct {
	longValues
	o    Options
	free atomic.Int64
	was  int64 // the size of its tables before any deletion
}

const shortKeys = 15_000

func newShortValues(t *testing.T) *shortValues {
	s := &shortValues{longValues: longValues{t: t, want: map[string][]byte{}}}
	s.free.Store(1 << 40)
	s.o = Options{Dir: t.TempDir(), MinFree: 32 << 20, Hooks: Hooks{
		Free:   func() (int64, error) { return s.free.Load(), nil },
		FileID: func(string) string { return "f" },
		Badger: func(o badger.Options) badger.Options {
			return smallSizes(o).WithMemTableSize(2 << 20).WithBaseLevelSize(4 << 20)
		},
	}}
	s.e = openAt(t, s.o)
	t.Cleanup(func() { check(t, s.e.Close()) })
	for i := range shortKeys {
		s.write(fmt.Sprint("k", i), 900)
	}
	check(t, s.e.Flush(t.Context()))
	time.Sleep(5 * time.Second)
	s.was = s.size()
	return s
}

// size returns the size of the table files.
func (s *shortValues) size() (sum int64) {
	for _, path := range files(s.t, s.e.o.Dir, "*.sst") {
		info, err := os.Stat(path)
		check(s.t, err)
		sum += info.Size()
	}
	return sum
}

func (s *shortValues) deleteMost() {
	for i := range shortKeys {
		if i%4 > 0 {
			s.write(fmt.Sprint("k", i), 0)
		}
	}
	check(s.t, s.e.Flush(s.t.Context()))
}

// shrinks checks whether the tables come to half of their size soon.
func (s *shortValues) shrinks(want bool) {
	s.t.Helper()
	if time.Sleep(shrinkRetry + 5*renewEvery); s.size() < s.was/2 != want {
		s.t.Fatalf("the tables took %d bytes, and now take %d", s.was, s.size())
	}
	s.verify()
}

func TestDeletedKeysShrinkTheTables(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShortValues(t)
		s.deleteMost()
		s.shrinks(true)

		// It does so once.
		c := s.e.cur.Load()
		before := c.monitor.Compactions()
		if time.Sleep(time.Minute); c.monitor.Compactions() != before {
			t.Error("an idle store goes on compacting")
		}

		// The safe position is still there.
		died := s.o
		died.Dir = filepath.Join(t.TempDir(), "died")
		check(t, dircopy.Copy(s.o.Dir, died.Dir))
		check(t, s.e.Close())
		s.e = openAt(t, died)
		s.verify()
	})
}

func TestShrinkingWaitsForReaders(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShortValues(t)
		c := s.e.cur.Load()
		pin := c.pins.Begin()
		s.deleteMost()
		s.shrinks(false)
		c.pins.End(pin)
		s.shrinks(true)
	})
}

// The node is restarted between the deletions and the moment at which there is space.
func TestShrinkingOfAFullDiskWaitsForSpace(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShortValues(t)
		s.free.Store(s.o.MinFree + 1)
		s.deleteMost()
		s.shrinks(false)
		check(t, s.e.Close())
		s.e = openAt(t, s.o)
		s.free.Store(2*s.o.MinFree - 1)
		s.shrinks(true)
	})
}

// Long values lie in the value logs. So they neither make a shrink less worthwhile, nor add to the
// space that it needs on a full disk.
func TestShrinkingBesideLongValues(t *testing.T) {
	testkit.Slow(t)
	for _, disk := range []string{"roomy", "full"} {
		t.Run(disk, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShortValues(t)
				for i := range 48 {
					s.write(fmt.Sprint("{long}", i), 1<<20)
				}
				check(t, s.e.Flush(t.Context()))
				if disk == "full" {
					s.free.Store(s.o.MinFree + 1)
				}
				s.deleteMost()
				if disk == "full" {
					s.shrinks(false)
					s.free.Store(2*s.o.MinFree - 1)
				}
				s.shrinks(true)
			})
		})
	}
}

func TestFlattenEndsEarly(t *testing.T) {
	testkit.Slow(t)
	for _, want := range []error{guard.ErrClosing, guard.ErrOutpaced} {
		synctest.Test(t, func(t *testing.T) {
			s := newShortValues(t)
			c := s.e.cur.Load()
			addTable := func() {
				check(t, s.e.padMemtable(c))
				time.Sleep(time.Millisecond)
			}
			addTable()
			if err := <-c.monitor.Flatten(func() int64 {
				if addTable(); want == guard.ErrClosing {
					c.monitor.Close()
				}
				return maxShrinkStep
			}); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
			s.verify()
		})
	}
}

func TestCloseWhileTheTablesShrink(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShortValues(t)
		s.deleteMost()
		c := s.e.cur.Load()
		before := c.monitor.Compactions()
		for began := time.Now(); c.monitor.Compactions() == before; time.Sleep(time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatal("nothing is compacted")
			}
		}
		check(t, s.e.Close())
		s.e = openAt(t, s.o)
		s.verify()
	})
}
