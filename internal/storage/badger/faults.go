package badger

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// Badger reads its tables and value logs through memory maps. If the disk does not deliver a page,
// the goroutine that reads it gets a memory fault. This would often be a goroutine of the service,
// and would end the process. Badger may also read through a nil pointer after it could not make a
// file. So every function here that reads is guarded, and such a fault becomes an error. Badger's
// own goroutines cannot be guarded: a fault during a compaction ends the process.

// faults turns memory faults of this goroutine into panics, until guard is called. guard needs the
// result.
func faults() (before bool) { return debug.SetPanicOnFault(true) }

// guard must be deferred. It turns a panic into the error of the function that ends. Damage
// ends the service of a store that is not alone, so that a sound copy takes over.
func (s *store) guard(before bool, err *error) {
	debug.SetPanicOnFault(before)
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%w: %s cannot be read: %v", storage.ErrDisk, s.dir, mapped.Describe(cause))
		s.monitor.Panicked()
		s.monitor.Fail(*err)
	} else if *err != nil && !s.alone.Load() && errors.Is(*err, storage.ErrDamaged) {
		s.monitor.Fail(*err)
	}
}
