package guard

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/storage"
)

// Badger makes files whenever it needs them: a write-ahead log in the middle of a commit, and
// tables in a compaction. If it cannot make one, it drops the keys of the compaction for good,
// reads through a nil pointer, or ends the process. So the engine keeps file descriptors free for
// Badger, as it keeps space on the disk. When too few are free, commits, compactions and openings
// wait or fail.

const (
	// SpareFiles is how many must be free for a commit or a compaction to go on.
	SpareFiles = 32
	// openedFiles is more than the number of files that a new database opens.
	openedFiles = 16
	// FilesEvery is how often commits check, at most.
	FilesEvery = 10 * time.Millisecond
	// filesTimeout is how long commits wait. Then the node is Failed, so that another one can
	// lead.
	filesTimeout = 10 * time.Second
	filesPause   = 100 * time.Millisecond
)

// Descriptors watches the file descriptors of the process, for one engine.
type Descriptors struct {
	File   *os.File // any open file
	Log    hclog.Logger
	looked clock.Moment // of the last check by a commit
	Scarce atomic.Bool
}

// left returns nil if Badger can open n more files.
func (f *Descriptors) left(n int) error {
	if f == nil || f.File == nil {
		return nil
	}
	if err := spare(f.File, n); err != nil {
		if !f.Scarce.Swap(true) {
			f.Log.Warn("hardly a file descriptor is left: writes wait until some are free; raise "+
				"the limit (ulimit -n)",
				"error", err)
		}
		return fmt.Errorf("%w: this process has too many open files; "+
			"raise the limit (ulimit -n): %w", storage.ErrDisk, err)
	}
	if f.Scarce.Swap(false) {
		f.Log.Info("enough file descriptors are free again")
	}
	return nil
}

// ForCommit waits until there are enough for the files that a commit may cause Badger to make.
func (f *Descriptors) ForCommit() error {
	if f == nil {
		return nil
	}
	now := time.Now()
	if f.looked.Age(now) < FilesEvery {
		return nil
	}
	f.looked.Store(now)
	return f.Await()
}

// Await waits until enough are free, for filesTimeout at most.
func (f *Descriptors) Await() error {
	for began := time.Now(); ; {
		err := f.left(SpareFiles)
		if err == nil || time.Since(began) > filesTimeout {
			return err
		}
		time.Sleep(filesPause)
	}
}

// ForOpening returns nil if there are enough to open the database in dir. Badger ends the process
// if it cannot open its first files.
func (f *Descriptors) ForOpening(dir string) error {
	list, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return f.left(SpareFiles + openedFiles + len(list))
}

// probeFile is created and removed again, to see whether a file can be made.
const probeFile = "probe"

// probe creates a file, as Badger is about to.
func probe(dir string) error {
	path := filepath.Join(dir, probeFile)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(f.Truncate(1), f.Close())
	// Another probe may have removed the file.
	if rerr := os.Remove(path); !errors.Is(rerr, fs.ErrNotExist) {
		err = errors.Join(err, rerr)
	}
	return err
}

// forTable waits until a compaction can make its table. It goes on waiting even if the database is
// being closed, because without the table its keys would be gone. But it then calls stuck once,
// with what it waits for.
func (f *Descriptors) forTable(
	dir string, space func() error, closing <-chan struct{}, stuck func(error),
) {
	for {
		err := space()
		if err == nil {
			err = f.left(SpareFiles)
		}
		if err == nil {
			err = probe(dir)
		}
		if err == nil {
			return
		}
		t := time.NewTimer(filesPause)
		select {
		case <-t.C:
		case <-closing:
			t.Stop()
			closing = nil
			stuck(err)
		}
	}
}
