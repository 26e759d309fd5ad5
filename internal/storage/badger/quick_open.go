package badger

import (
	"cmp"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/progress"
)

// To verify all tables of a large store would keep its host away for minutes. Reads verify their own
// blocks, so Open checks only what Badger and a recovery read unchecked, and leaves the rest to the
// first pass of the scrub.
//
// But a compaction may end the process on a damaged block, at each start anew. So after a second
// crash before the end of that pass, Open verifies everything.

const (
	// Open verifies up to quickTables bytes of tables in any case.
	quickTables = 256 << 20
	// unverifiedFile in the directory of a database says that it was opened after a crash, and that
	// its tables have not been verified since.
	unverifiedFile = "UNVERIFIED"
	// logCheckEvery is how often a long check of Open logs its progress.
	logCheckEvery = 5 * time.Second
)

// planCheck returns how Open verifies the database in dir.
func (e *Engine) planCheck(dir string) *datadir.Check {
	check, left := &datadir.Check{Progress: e.logCheck()}, e.dir.Left
	doubt := left.Copied || exists(filepath.Join(dir, suspectFile)) ||
		!left.Closed && (!left.Journaled || exists(filepath.Join(dir, unverifiedFile)))
	safe := progress.ReadSafe(dir)
	readsAll := e.needsRekey() || progress.ReadCounts(dir, safe) == nil ||
		exists(filepath.Join(dir, guard.RecountFile))
	if !doubt && !readsAll {
		check.QuickAbove, check.Safe = cmp.Or(e.o.Hooks.QuickTables, quickTables), safe.Seq
	}
	return check
}

// logCheck returns a function that logs the progress of a check that takes long.
func (e *Engine) logCheck() func(done, total int64) {
	var turn atomic.Int64
	began := time.Now()
	return func(done, total int64) {
		if now := int64(time.Since(began) / logCheckEvery); turn.Swap(now) < now {
			e.log.Info("checking the store's files", "dir", e.o.Dir, "read", done,
				"left", total-done, "percent", 100*done/max(total, 1))
		}
	}
}

// noteUnverified prepares the next Open for a crash, if this one has not verified all tables.
func (e *Engine) noteUnverified(dir string, partial bool) error {
	path := filepath.Join(dir, unverifiedFile)
	if !partial {
		_ = os.Remove(path) // if it stays, the next Open after a crash only takes longer
	} else if !e.dir.Left.Closed {
		return os.WriteFile(path, nil, 0o600)
	}
	return nil
}

// noteVerified undoes noteUnverified, when the scrub has verified all tables.
func (c *content) noteVerified() {
	if c.unverified.Swap(false) {
		_ = os.Remove(filepath.Join(c.dir, unverifiedFile))
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
