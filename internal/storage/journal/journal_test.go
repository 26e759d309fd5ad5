package journal

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	if flag.Parse(); flag.Lookup("test.bench").Value.String() == "" {
		testkit.ManyStores()
	}
	m.Run()
}

var check = testkit.Must

// quickFS leaves out the flushes of names and closed files, in tests that lose no power.
type quickFS struct{ disk.OS }

func (quickFS) Sync(string) error { return nil }

// small makes segments of about three runs of runAt.
var small = Options{SegmentBytes: 250, FS: quickFS{}}

func open(t testing.TB, dir string, safe Position, o Options) *Journal {
	t.Helper()
	j, err := Open(dir, safe, o)
	check(t, err)
	t.Cleanup(func() { check(t, j.Close()) })
	return j
}

// runAt returns the run that ends at an LSN. Most tests have one run for each LSN.
func runAt(lsn cluster.LSN) Run {
	return Run{fmt.Appendf(nil, "the entries up to %8d", lsn), lsn,
		storage.CommitPoint{Group: cluster.GroupID{1, 15: 2}, Epoch: 3, LSN: lsn - 1}}
}

// appendUpTo appends runAt for each LSN up to last, and returns the end.
func appendUpTo(t testing.TB, j *Journal, last cluster.LSN) Position {
	t.Helper()
	for lsn := j.End().LSN + 1; lsn <= last; lsn++ {
		_, err := j.Append(runAt(lsn))
		check(t, err)
	}
	return j.End()
}

func same(a, b Run) bool {
	return bytes.Equal(a.Entries, b.Entries) && a.Last == b.Last && a.Point == b.Point
}

// read verifies that the runs above after are those of runAt, and returns the LSN of the last.
func read(t testing.TB, j *Journal, after cluster.LSN) (cluster.LSN, error) {
	t.Helper()
	for run, err := range j.Runs(after) {
		if err != nil {
			return after, err
		}
		if after++; !same(run, runAt(after)) {
			t.Errorf("run %d is %+v", after, run)
		}
	}
	return after, nil
}

func expectRuns(t testing.TB, j *Journal, after, last cluster.LSN) {
	t.Helper()
	if got, err := read(t, j, after); got != last || err != nil {
		t.Fatalf("the runs above %d end at %d, want %d: %v", after, got, last, err)
	}
}

func TestRunsAreReadFromAnyLSN(t *testing.T) {
	const last = 20_000 // each segment has several marks
	dir, o := t.TempDir(), Options{SegmentBytes: 4 * markBytes, Prefill: true, FS: quickFS{}}
	j := open(t, dir, Start(1, 5), o)
	safe := appendUpTo(t, j, last-100)
	appendUpTo(t, j, last)
	if _, err := j.Append(runAt(last - 1)); err == nil {
		t.Error("an LSN was taken twice")
	}
	_, err := j.Append(Run{Entries: []byte("a note, which no reader gets"), Last: last})
	check(t, err)
	for _, j := range []*Journal{j, open(t, dir, safe, o)} {
		for _, after := range []cluster.LSN{5, 6, 9000, safe.LSN - 1, safe.LSN, last} {
			expectRuns(t, j, after, last)
		}
		if _, err := read(t, j, 4); !errors.Is(err, ErrGone) {
			t.Errorf("below the floor: %v", err)
		}
	}
}

func TestTrimKeepsWhatIsYoungOrNotSafe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, began := t.TempDir(), time.Now()
		j := open(t, dir, Start(1, 0), small)
		early := appendUpTo(t, j, 10)
		time.Sleep(time.Hour)
		late := appendUpTo(t, j, 30)
		expectFloor := func(want cluster.LSN, safe Position, keep int64, since time.Time) {
			t.Helper()
			if check(t, j.Trim(safe, keep, since)); j.Floor() != want {
				t.Fatalf("the floor is %d, want %d", j.Floor(), want)
			}
			expectRuns(t, j, want, 30)
			if files, _ := os.ReadDir(dir); len(files) != int(30-want)/3 {
				t.Fatalf("%d files for the runs above %d", len(files), want)
			}
		}
		expectFloor(0, late, j.Bytes(), began)
		expectFloor(3, late, j.Bytes()-1, began)
		expectFloor(9, early, 0, time.Now())
		j = open(t, dir, late, small) // the age outlasts a restart
		expectFloor(9, late, 1<<30, began.Add(time.Minute))
		expectFloor(27, late, 1<<30, began.Add(2*time.Hour))
	})
}

func TestNewGenerationBeginsEmpty(t *testing.T) {
	dir := t.TempDir()
	appendUpTo(t, open(t, dir, Start(1, 0), small), 10)
	j := open(t, dir, Start(2, 0), small)
	expectRuns(t, j, 0, 0)
	if files, _ := os.ReadDir(dir); len(files) != 0 {
		t.Errorf("%d files are left", len(files))
	}
}

// A loss of power takes a frame and keeps the next. When the lost run comes again, the one behind
// it must not come back with it.
func TestFramesBehindABreakNeverReturn(t *testing.T) {
	dir, o := t.TempDir(), Options{FS: quickFS{}}
	j := open(t, dir, Start(1, 0), o)
	lost := appendUpTo(t, j, 1)
	appendUpTo(t, j, 3)
	change(t, j.path(1), func(b []byte) []byte { b[lost.Offset]++; return b })
	appendUpTo(t, open(t, dir, Start(1, 0), o), 2)
	expectRuns(t, open(t, dir, Start(1, 0), o), 0, 2)
}

func TestNewerFormatIsRefused(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, Start(1, 0), small)
	appendUpTo(t, j, 1)
	change(t, j.path(1), func(b []byte) []byte {
		b[0] = sealedFormat + 1
		le.PutUint32(b[headerSize-4:], crc32.Checksum(b[:headerSize-4], castagnoli))
		return b
	})
	if _, err := Open(dir, Start(1, 0), small); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("Open: %v", err)
	}
}

func TestReadersBesideAppendFlushAndTrim(t *testing.T) {
	const last = 1500
	j := open(t, t.TempDir(), Start(1, 0), Options{SegmentBytes: 2000, Prefill: true})
	var others sync.WaitGroup
	defer others.Wait()
	done := make(chan struct{})
	defer close(done)
	repeat := func(f func() error) {
		others.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := f(); err != nil && !errors.Is(err, ErrGone) {
					t.Error(err)
					return
				}
			}
		})
	}
	repeat(func() error {
		safe, err := j.Flush()
		return errors.Join(err, j.Trim(safe, 5000, time.Time{}))
	})
	for range 2 {
		repeat(func() error {
			_, err := read(t, j, j.Floor()+rand.N[cluster.LSN](30))
			return err
		})
	}
	appendUpTo(t, j, last)
	expectRuns(t, j, last-1, last)
}

func BenchmarkFlushedRun(b *testing.B) {
	for _, prefill := range []bool{false, true} {
		b.Run(fmt.Sprint("prefill=", prefill), func(b *testing.B) {
			j := open(b, b.TempDir(), Start(1, 0), Options{Prefill: prefill})
			for run := (Run{Entries: make([]byte, 200)}); b.Loop(); {
				run.Last++
				_, err := j.Append(run)
				check(b, err)
				_, err = j.Flush()
				check(b, err)
			}
		})
	}
}
