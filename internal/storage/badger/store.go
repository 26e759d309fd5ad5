package badger

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/logpages"
	"github.com/hessonite/kv/internal/storage/badger/pins"
	"github.com/hessonite/kv/internal/storage/badger/progress"
)

// Sizes of a database. They suit one that is a guest in somebody's process. Each memtable of a busy
// database takes 24 MiB of heap. An idle one has a small memtable (calm.go), and 200 MiB of sparse
// files.
const (
	// memTableSize also bounds a transaction, to 15 % of it. That has space for two of the largest
	// batches, and for what a run adds to each. The largest commit across groups nearly fills it.
	memTableSize = 18 << 20
	// valueLogSize is more than one transaction writes to the value log: a value of 64 MiB, or 8
	// MiB of shorter ones. Badger maps twice that size, so the mapping never has to grow while
	// others read.
	valueLogSize = 80 << 20
	// baseLevelSize is the size of the level that level 0 is merged into. Badger's 10 MiB are far
	// less than one merge brings, so a level would only pass everything on. Without that level,
	// compactions of 700 MiB take a quarter less time.
	baseLevelSize = 128 << 20
)

// store is one open Badger database. It counts its users, and the engine is one of them as long as
// it needs the store. When nobody uses it any more, it is closed.
type store struct {
	db       *badger.DB
	dir      string // "" in memory
	refs     atomic.Int64
	drained  chan struct{} // closed when refs has reached zero
	inMemory bool
	pins     pins.Counter
	monitor  *guard.Monitor
	free     func(dir string) (int64, error) // bytes of the disk
	steps    *atomic.Uint64                  // see guard.Stalls
	memtable *guard.Memtable                 // may be nil
	progress *progress.Writer                // nil in memory
	always   bool                            // each commit is flushed
	member   bool                            // see Options.Member
	// named is the time of the directory's last change, as it was at the last flush of the
	// directory. Only the writer uses it.
	named time.Time
	// With always, these keep the writer's flushes short.
	writeAhead, values logpages.Log
	valueFlush         guard.ValueFlush
}

func databaseOptions(dir string, sync SyncMode, log badger.Logger) badger.Options {
	threshold := int64(layout.ValueThreshold)
	if dir == "" {
		threshold = 256 << 10 // there is no value log, so Badger takes only shorter values
	}
	return badger.DefaultOptions(dir).
		WithInMemory(dir == "").
		WithLogger(log).
		WithMetricsEnabled(false).
		// The node's directory has a lock. Badger's own would be in the way when a build is opened:
		// a process that was forked a moment ago may still hold it.
		WithBypassLockGuard(true).
		WithDetectConflicts(false).
		WithSyncWrites(sync == SyncAlways).
		// Without compression, tables are mapped and need no cache of blocks, which would cost
		// memory.
		WithCompression(options.None).
		WithBlockCacheSize(0).
		WithIndexCacheSize(0).
		WithMemTableSize(memTableSize).
		WithNumMemtables(2).
		WithNumLevelZeroTables(4).
		WithNumLevelZeroTablesStall(8).
		WithBaseLevelSize(baseLevelSize).
		WithNumCompactors(2).
		WithNumGoroutines(1).
		WithValueThreshold(threshold).
		WithValueLogFileSize(valueLogSize).
		WithVerifyValueChecksum(true).
		// Badger takes a bad block for absent keys. So package guard checks the tables beforehand.
		WithChecksumVerificationMode(options.NoVerification).
		WithNumVersionsToKeep(1)
}

// openStore opens the database in a directory, or creates it. If dir is "", the database is in
// memory.
func (e *Engine) openStore(dir string) (*store, error) {
	w := guard.NewMonitor(dir, e.files, e.stalls, e.space.CheckCompaction, e.stalled)
	s := &store{
		dir:      dir,
		drained:  make(chan struct{}),
		inMemory: dir == "",
		monitor:  w,
		free:     datadir.FreeBytes,
		steps:    &e.stalls.Steps,
		always:   e.o.Sync.Mode == SyncAlways,
		member:   e.o.Member,

		writeAhead: logpages.WriteAhead(dir),
		values:     logpages.Values(dir),
	}
	if !s.inMemory {
		if err := e.files.ForOpening(dir); err != nil {
			return nil, err
		}
		if err := guard.RenewDiscard(dir); err != nil {
			return nil, err
		}
		if err := s.roomForMemtables(); err != nil {
			return nil, err
		}
	}
	log := guard.Logger{Logger: e.log.Named("badger"), Stalls: e.stalls, Monitor: w}
	o := e.o.Hooks.adjust(databaseOptions(dir, e.o.Sync.Mode, log))
	var err error
	if s.db, err = badger.OpenManaged(o); err != nil {
		return nil, err
	}
	w.Opened(s.db)
	s.memtable, s.valueFlush = guard.NewMemtable(s.db), guard.NewValueFlush(s.db)
	s.refs.Store(1)
	if !s.inMemory {
		if s.progress, err = progress.Open(dir, e.point); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

// acquire adds a user. It returns false if the store is drained.
func (s *store) acquire() bool {
	for {
		n := s.refs.Load()
		if n == 0 {
			return false
		}
		if s.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (s *store) release() {
	if s.refs.Add(-1) == 0 {
		close(s.drained)
	}
}

// roomForMemtables returns an error if the disk has no space for the tables that Badger makes of
// its write-ahead logs when it opens or closes. A table is somewhat larger than its log.
func (s *store) roomForMemtables() error {
	if s.inMemory {
		return nil
	}
	need := int64(0)
	files, _ := os.ReadDir(s.dir) // Badger reports a directory that cannot be read
	for _, f := range files {
		if info, err := f.Info(); err == nil && filepath.Ext(f.Name()) == ".mem" {
			need += 2 * min(datadir.TakenBytes(info), memTableSize)
		}
	}
	if free, err := s.free(s.dir); err == nil && free < need {
		return fmt.Errorf("%w: the disk of %s has only %d bytes left, and %d are needed to store "+
			"the last writes in tables; free some space", storage.ErrDisk, s.dir, free, need)
	}
	return nil
}

// close closes the database, once the disk has space for that. Nobody may use it any more.
func (s *store) close() error {
	s.monitor.Close()
	s.monitor.AwaitSpace(s.roomForMemtables)
	if err := errors.Join(s.db.Close(), s.progress.Close()); err != nil {
		return fmt.Errorf("close the database in %s: %w", s.dir, err)
	}
	return nil
}

// flushNames flushes the directory, unless no file can have been added since its last flush. Badger
// writes to a new file, and flushes it, before it makes sure that the file will be found again.
func (s *store) flushNames(d disk.FS) error {
	info, err := os.Stat(s.dir)
	if err != nil {
		return err
	}
	changed := info.ModTime()
	if changed.Equal(s.named) && time.Since(changed) > clockTick {
		return nil
	}
	s.named = changed
	return d.Sync(s.dir)
}

// clockTick is longer than the resolution of a file system's times.
const clockTick = 50 * time.Millisecond

// read begins a read at a sequence number.
func (s *store) read(seq uint64) *badger.Txn { return s.db.NewTransactionAt(seq, false) }

// latest is above all sequence numbers.
const latest = math.MaxUint64
