package badger

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// Counting the keys of a large store and reading its long values would take too long, so Open leaves
// that to the scrub, unless it has a reason for doubt.

const (
	// Open itself reads value logs of up to quickValues bytes.
	quickValues = 64 << 20
	// suspectFile in the directory of a database makes Open check everything.
	suspectFile = "SUSPECT"
)

// checksValues reports whether Open reads all long values. That takes a pass over the keys, however
// few the values are. A store that is alone would keep its damaged keys anyway.
func (c *content) checksValues() bool {
	if !c.doubted && (c.alone.Load() || progress.ReadCounts(c.dir, c.safeFile.Found) != nil) {
		return false
	}
	logs, err := vlog.List(c.dir)
	total := int64(0)
	for _, info := range logs {
		total += datadir.TakenBytes(info)
	}
	return c.doubted || err != nil || total <= cmp.Or(c.hooks.QuickValues, quickValues)
}

func (c *content) isSuspect() bool { return exists(filepath.Join(c.dir, suspectFile)) }

// suspect makes the next Open check everything. If that fails, the scrub finds the damage again.
func (c *content) suspect() {
	if c.inMemory {
		return
	}
	path := filepath.Join(c.dir, suspectFile)
	if f, err := c.fs.OpenFile(path, os.O_CREATE|os.O_WRONLY); err == nil {
		_ = f.Close() // it is empty
	}
}

// clearSuspicion undoes suspect, once everything is checked. If that fails, the next Open only
// takes longer.
func (c *content) clearSuspicion() {
	if c.isSuspect() {
		_ = c.fs.Remove(filepath.Join(c.dir, suspectFile))
	}
}
