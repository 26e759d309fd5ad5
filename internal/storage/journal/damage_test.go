package journal

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
)

// change replaces the content of a file. If f returns nil, it removes the file.
func change(t testing.TB, path string, f func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	check(t, err)
	if b = f(b); b == nil {
		check(t, os.Remove(path))
	} else {
		check(t, os.WriteFile(path, b, 0o600))
	}
}

// failingFS fails one operation. A write that fails writes its first half.
type failingFS struct {
	quickFS
	left int // operations before it
}

func (f *failingFS) next() error {
	if f.left--; f.left == -1 {
		return syscall.ENOSPC
	}
	return nil
}

func (f *failingFS) Sync(string) error { return f.next() }

func (f *failingFS) OpenFile(path string, flag int) (disk.File, error) {
	if err := f.next(); err != nil {
		return nil, err
	}
	file, err := f.quickFS.OpenFile(path, flag)
	return failingFile{file, f}, err
}

type failingFile struct {
	disk.File
	fs *failingFS
}

func (f failingFile) Sync() error { return f.fs.next() }

func (f failingFile) WriteAt(b []byte, offset int64) (int, error) {
	if err := f.fs.next(); err != nil {
		n, _ := f.File.WriteAt(b[:len(b)/2], offset)
		return n, err
	}
	return f.File.WriteAt(b, offset)
}

// After a failed flush the operating system may have dropped the data, and the next flush would
// succeed without it. So the journal stays failed.
func TestFailureLastsUntilTheNextOpen(t *testing.T) {
	for n := 1; ; n++ { // the first operation is Open's
		dir := t.TempDir()
		j := open(t, dir, Start(1, 0), Options{SegmentBytes: 250, FS: &failingFS{left: n}})
		var err error
		for lsn := cluster.LSN(1); lsn <= 7 && err == nil; lsn++ {
			if _, err = j.Append(runAt(lsn)); err == nil {
				_, err = j.Flush()
			}
		}
		if err == nil {
			return
		}
		_, appendErr := j.Append(runAt(8))
		_, flushErr := j.Flush()
		for _, err := range []error{err, appendErr, flushErr} {
			if !errors.Is(err, storage.ErrDisk) || !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("operation %d has failed: %v", n, err)
			}
		}
		again := open(t, dir, Start(1, 0), Options{Reached: j.End(), FS: quickFS{}})
		appendUpTo(t, again, 9)
		expectRuns(t, again, 0, 9)
	}
}

// forgetfulFS has files that reach the disk only with a flush that succeeds. One that fails drops
// the writes before it, although reads still show them.
type forgetfulFS struct {
	quickFS
	fails bool
	disk  map[string][]byte
}

type forgetfulFile struct {
	disk.File
	fs    *forgetfulFS
	path  string
	dirty map[int64][]byte // by offset
}

func (f *forgetfulFS) OpenFile(path string, flag int) (disk.File, error) {
	file, err := f.quickFS.OpenFile(path, flag)
	return forgetfulFile{file, f, path, map[int64][]byte{}}, err
}

func (f forgetfulFile) WriteAt(b []byte, offset int64) (int, error) {
	f.dirty[offset] = bytes.Clone(b)
	return f.File.WriteAt(b, offset)
}

func (f forgetfulFile) Sync() error {
	defer clear(f.dirty)
	if f.fs.fails {
		return syscall.EIO
	}
	if f.fs.disk[f.path] == nil {
		f.fs.disk[f.path] = make([]byte, 1000)
	}
	for offset, b := range f.dirty {
		copy(f.fs.disk[f.path][offset:], b)
	}
	return nil
}

func TestRunsOfAFailedFlushAreWrittenAgain(t *testing.T) {
	dir, fs := t.TempDir(), &forgetfulFS{fails: true, disk: map[string][]byte{}}
	j := open(t, dir, Start(1, 0), Options{FS: fs})
	appendUpTo(t, j, 3)
	if _, err := j.Flush(); err == nil {
		t.Fatal("the flush has succeeded")
	}
	fs.fails = false
	j = open(t, dir, Start(1, 0), Options{FS: fs})
	appendUpTo(t, j, 5)
	_, err := j.Flush()
	check(t, err)
	for _, path := range []string{j.path(1), j.path(2)} { // the power fails
		change(t, path, func([]byte) []byte { return fs.disk[path] })
	}
	expectRuns(t, open(t, dir, Start(1, 0), small), 0, 5)
}

func FuzzSegment(f *testing.F) {
	b, h := appendHeader(nil, Start(1, 0), 0, nil)
	b, end := appendFrame(b, h.start, runAt(1), nil)
	b, _ = appendFrame(b, end, runAt(5), nil)
	f.Add(b)
	f.Add(b[:len(b)-1])
	f.Fuzz(func(t *testing.T, b []byte) {
		dir := t.TempDir()
		check(t, os.WriteFile((&Journal{dir: dir, generation: 1}).path(1), b, 0o600))
		j, err := Open(dir, Start(1, 0), small)
		if errors.Is(err, storage.ErrForeign) {
			return
		}
		check(t, err)
		defer j.Close()
		last, size := cluster.LSN(0), 0
		for run, err := range j.Runs(0) {
			check(t, err)
			last, size = run.Last, size+len(run.Entries)
		}
		if last != j.End().LSN || size > len(b) {
			t.Fatalf("%d bytes of runs up to %d; the journal ends at %d", size, last, j.End().LSN)
		}
	})
}
