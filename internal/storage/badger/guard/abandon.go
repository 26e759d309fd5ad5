package guard

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// If a read of a value log gets a memory fault, Badger never releases that log's lock, and its Close
// would wait for ever. By then Close has written all that it writes, and it logs just before. The
// monitor ends it there, by a panic. The database's files stay open until the process ends, and a
// few idle goroutines stay too, but the directory can be opened again.
//
// DB.Tables leaves the lock of a level held in the same way. Then no memtable can become a table,
// and Close cannot get that far. The monitor reports a stall, so that callers give up in time.

const msgClosesLogs = "Stopping garbage collection of values."

// abandon is the value of the panic that ends Close.
type abandon struct{}

// Panicked must be called by the deferred function that recovers from a panic of Badger's.
func (w *Monitor) Panicked() {
	stack := debug.Stack()
	if bytes.Contains(stack, []byte(".(*valueLog).Read(")) {
		w.lockedLog.Store(true)
	}
	if !bytes.Contains(stack, []byte(".(*DB).Tables(")) {
		return
	}
	w.KeepTables() // the inputs of a compaction can no longer be told, so the next Open checks them
	w.stalls.locked.Store(true)
	select {
	case <-w.closing: // another database may serve in its place
	default:
		w.stuck(errors.New("a table cannot be read; restart the process"))
	}
}

// tables is DB.Tables for Badger's goroutines, which a table that cannot be read must not end while
// they run the monitor's code. It reports such a fault.
func (w *Monitor) tables(db *badger.DB) (_ []badger.TableInfo, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %s cannot be read: %s",
				storage.ErrDisk, w.dir, mapped.Describe(cause))
			w.Panicked()
			w.Fail(err)
		}
	}()
	return db.Tables(), nil
}

func (w *Monitor) beforeLogsClose() {
	if w.lockedLog.Load() {
		panic(abandon{})
	}
}

// CloseDatabase closes a database that has a monitor, as far as that is possible.
func CloseDatabase(db *badger.DB) error {
	defer func() {
		if r := recover(); r != nil && r != (abandon{}) {
			panic(r)
		}
	}()
	return db.Close()
}
