package badger

import (
	"maps"
	"os"
	"slices"
	"sync/atomic"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// When a value log is full, Badger flushes it, whatever the sync policy says. All writers and the
// readers of that log wait meanwhile. So the engine lets the operating system write the log out
// while it grows, and that flush finds little to do.
//
// This only saves time. Nothing counts as flushed because of it, and Badger's flush still reports
// a write that failed.

// writeBackEvery is how many bytes of long values are committed from one write-back to the next.
const writeBackEvery = 4 << 20

// writeBack tells the goroutine that starts write-backs when one is due.
type writeBack struct {
	due   chan struct{}
	bytes int64        // since the last one; only the committer uses it
	seen  atomic.Int64 // size of the value log at the last one that was started
}

// count adds bytes that went to the value log. It never waits.
func (w *writeBack) count(bytes int64) {
	if w.bytes += bytes; w.bytes < writeBackEvery {
		return
	}
	w.bytes = 0
	select {
	case w.due <- struct{}{}:
	default:
	}
}

// writeBackLogs starts a write-back of the newest value log whenever one is due.
func (e *Engine) writeBackLogs() {
	for {
		select {
		case <-e.quit:
			return
		case <-e.writeBack.due:
		}
		if err := e.writeBackNewest(); err != nil {
			e.log.Debug("cannot write the value log back early", "dir", e.o.Dir, "error", err)
		}
	}
}

func (e *Engine) writeBackNewest() error {
	dir := e.cur.Load().dir
	logs, err := vlog.List(dir)
	if err != nil || len(logs) == 0 {
		return err
	}
	newest := slices.Max(slices.Collect(maps.Keys(logs)))
	f, err := os.Open(vlog.Path(dir, newest))
	if err != nil {
		return err
	}
	defer f.Close()
	end := datadir.TakenBytes(logs[newest]) // the rest of the file is a hole
	// With another policy, each flush would write a whole huge page.
	if e.o.Sync.Mode == SyncNever {
		vlog.CacheAhead(f, end, 2*writeBackEvery)
	}
	defer e.writeBack.seen.Store(end)
	return vlog.StartWriteBack(f, end)
}
