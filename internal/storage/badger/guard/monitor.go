package guard

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
)

// Monitor follows what a database writes to its log. Some faults are reported nowhere else:
//
//   - If a compaction cannot make a table, it continues without it and removes the old ones. Their
//     keys are gone. So before each table, the monitor waits until a table can be made. After each
//     compaction, it checks that all its tables are there.
//   - If a compaction cannot write the list of tables, it removes its new tables, and the list may
//     name them.
//
// Badger calls the logger on the goroutine that does the work, so the monitor can make that
// goroutine wait.
type Monitor struct {
	dir     string
	Files   *Descriptors
	Space   func() error // returns an error if a compaction has no space
	Changed func()       // is called before and after a compaction replaces tables; may be nil
	Unheld  func()       // see inputs.go; may be nil
	report  func(error)  // reports a fault: nothing may be committed or answered any more
	stuck   func(error)  // reports what keeps the database from being closed
	stalls  *Stalls
	opened  chan struct{}
	closing chan struct{}
	closed  sync.Once
	db      atomic.Pointer[badger.DB] // nil while it is being opened
	fault   atomic.Pointer[error]

	// Committed is the version of the last transaction. The engine sets it.
	Committed atomic.Uint64

	flushed      atomic.Uint64 // the memtables up to this version are tables, or on their way
	installing   atomic.Bool   // a running compaction has read its input, or a part; set under mu
	shut         atomic.Bool   // HoldForClose was called
	keeps        atomic.Bool   // KeepTables was called
	heldForClose *heldTables   // only the goroutine that closes the database uses it

	checked   atomic.Int64 // number of compactions
	lockedLog atomic.Bool  // see Panicked

	flattening atomic.Pointer[flattening] // nil: none is under way
	flattener  sync.WaitGroup

	mu      sync.Mutex // not held while anything waits
	running map[int]*compaction
}

// compactionSlack is for how long a compaction may have read before the time that it logs.
const compactionSlack = time.Second

// compaction is a compaction that runs, with the number of keys of each table that it makes.
type compaction struct {
	above uint64 // the IDs of its tables are above this
	keys  []uint64
	began time.Time
	held  *heldTables
	since uint64 // Committed before the tables were held
	// seen holds the number of keys of the tables above that, which there were when any compaction
	// made a table. Another compaction may take a table of this one before this one reports that it
	// is done.
	seen map[uint64]uint32
}

// lost returns how many keys there were in tables that nobody has seen.
func (c *compaction) lost() (n uint64) {
	made := map[uint64]int{}
	for _, keys := range c.seen {
		made[uint64(keys)]++
	}
	for _, keys := range c.keys {
		made[keys]--
		if made[keys] < 0 {
			n += keys
		}
	}
	return n
}

// see notes the tables that there are.
func (c *compaction) see(list []badger.TableInfo) {
	for _, t := range list {
		if t.ID > c.above {
			c.seen[t.ID] = t.KeyCount
		}
	}
}

// NewMonitor returns the monitor of the database in dir. space returns an error while the disk has
// no space for a compaction. report gets the first fault.
func NewMonitor(
	dir string, files *Descriptors, stalls *Stalls, space func() error, report func(error),
) *Monitor {
	return &Monitor{
		dir:     dir,
		Files:   files,
		Space:   space,
		report:  report,
		stuck:   func(err error) { stalls.inspect(msgStall + err.Error()) },
		stalls:  stalls,
		opened:  make(chan struct{}),
		closing: make(chan struct{}),
		running: map[int]*compaction{},
	}
}

// Opened gives the monitor its database, once that is open.
func (w *Monitor) Opened(db *badger.DB) {
	w.flushed.Store(db.MaxVersion()) // Badger makes tables of all write-ahead logs that it finds
	w.db.Store(db)
	close(w.opened)
}

// Compactions returns how many compactions have ended.
func (w *Monitor) Compactions() int { return int(w.checked.Load()) }

// Format strings of messages that Badger logs. TestBadgerSays fails if a later release changes
// them.
const (
	MsgAdded   = "[%d] LOG Compact. Added %d keys. Skipped %d keys. Iteration took: %v"
	MsgDone    = "[Compactor: %d] Compaction for level: %d DONE"
	MsgHasRead = "Discard stats: %v"
	msgFlushes = "Flushing memtable, mt.size=%d size of flushChan: %d\n"
	msgFailed  = "[Compactor: %d] LOG Compact FAILED with error: %+v: %+v"
	msgNotOpen = "Received err: %v. Cleaning up..."
)

// observe looks at a message before it is formatted.
func (w *Monitor) observe(format string, args []any) {
	if w == nil {
		return
	}
	switch format {
	case MsgAdded:
		w.builds(args[0].(int), args[1].(uint64), args[3].(time.Duration))
	case MsgHasRead:
		w.hasRead()
	case msgFlushes:
		w.flushed.Store(w.Committed.Load())
	case MsgDone:
		w.done(args[0].(int))
	case msgFailed: // the compaction has removed its new tables, and nothing else
		w.end(args[0].(int), nil)
		if err, ok := args[1].(error); ok &&
			strings.Contains(err.Error(), filepath.Join(w.dir, ManifestFile)) {
			w.Fail(fmt.Errorf("%w: the list of tables in %s could not be written, and may name "+
				"tables that are gone: %w",
				storage.ErrDisk, w.dir, err))
		}
	case msgClosesLogs:
		w.release(w.heldForClose)
		w.beforeLogsClose()
	case msgFlattens:
		w.beforeStep()
	case msgNotOpen: // Badger waits for its compactions, which may wait for space
		w.Close()
	}
}

// builds notes a table that a compaction is about to make, and waits until it can be made. took is
// for how long the compaction has read its keys.
func (w *Monitor) builds(compactor int, keys uint64, took time.Duration) {
	began := time.Now().Add(-took - compactionSlack)
	select {
	case <-w.opened:
	case <-w.closing:
	}
	var list []badger.TableInfo
	db := w.db.Load()
	if db != nil {
		list, _ = w.tables(db) // it has reported its fault
	}
	w.mu.Lock()
	for _, c := range w.running {
		c.see(list)
	}
	c := w.running[compactor]
	first := c == nil
	if first {
		c = &compaction{seen: map[uint64]uint32{}, since: w.Committed.Load(), began: began}
		for _, t := range list {
			c.above = max(c.above, t.ID)
		}
		w.running[compactor] = c
	}
	if keys > 0 {
		c.keys = append(c.keys, keys)
	}
	w.mu.Unlock()
	if first && db != nil { // the compaction cannot end before this returns
		c.held = holdTables(db)
		w.tellOfChange()
	}
	if keys > 0 {
		w.Files.forTable(w.dir, w.Space, w.closing, w.stuck)
	}
}

func (w *Monitor) tellOfChange() {
	if w.Changed != nil {
		w.Changed()
	}
}

// end forgets a compaction, and returns it or nil. list is the tables that there are now.
func (w *Monitor) end(compactor int, list []badger.TableInfo) *compaction {
	w.mu.Lock()
	c := w.running[compactor]
	if c != nil { // as long as it is running, it sees what other compactions are about to replace
		c.see(list)
	}
	delete(w.running, compactor)
	if len(w.running) == 0 {
		w.installing.Store(false)
	}
	w.mu.Unlock()
	if c != nil {
		w.release(c.held)
	}
	return c
}

// done verifies that a compaction has made all its tables.
func (w *Monitor) done(compactor int) {
	db := w.db.Load()
	if db == nil { // Open has failed
		w.end(compactor, nil)
		return
	}
	list, _ := w.tables(db) // it has reported its fault
	w.tellOfChange()
	c := w.end(compactor, list)
	w.checked.Add(1)
	if c == nil {
		w.Fail(fmt.Errorf("%w: a compaction in %s could read nothing of its tables; check the "+
			"disk, remove the directory and let the node sync anew", storage.ErrDisk, w.dir))
		return
	}
	if lost := c.lost(); lost > 0 {
		w.Fail(fmt.Errorf("%w: %s did not take a table of a compaction: %d entries or older "+
			"versions are gone; repair the disk, remove the directory and let the node sync anew",
			storage.ErrDisk, w.dir, lost))
	}
}

// Fail reports a fault, if it is the first one and the database is not being closed.
func (w *Monitor) Fail(err error) {
	select {
	case <-w.closing: // faults of a database that is being closed say nothing about the disk
		return
	default:
	}
	if w.fault.CompareAndSwap(nil, &err) {
		w.report(err)
	}
}

// Err returns the fault that was found, or nil.
func (w *Monitor) Err() error {
	if err := w.fault.Load(); err != nil {
		return *err
	}
	return nil
}

// AwaitSpace waits until space returns nil. If it has to wait, it reports a stall, so that callers
// give up in time.
func (w *Monitor) AwaitSpace(space func() error) {
	err := space()
	if err != nil {
		w.stuck(err)
	}
	for ; err != nil; err = space() {
		time.Sleep(filesPause)
	}
}

// Close ends all waiting. It is called before the database is closed.
func (w *Monitor) Close() { w.closed.Do(func() { close(w.closing) }) }
