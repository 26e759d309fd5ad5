package guard

import (
	"reflect"

	"github.com/dgraph-io/badger/v4"
)

// ValueFlush keeps Badger from flushing a value log that has not changed.
//
// With SyncWrites, Badger flushes that log in every commit, and then its write-ahead log. Even a
// flush of nothing waits for the disk. The engine cannot do the flushes in Badger's place: a value
// must be on the disk before Badger writes the pointer to it. So ValueFlush sets the value log's
// own copy of the option, which is a private field. The zero ValueFlush does nothing.
type ValueFlush struct {
	on     *bool
	header bool // Badger has written it when it opened, and no commit has flushed it yet
}

// NewValueFlush returns the ValueFlush of a database. It is zero without SyncWrites, and with
// another release of Badger.
func NewValueFlush(db *badger.DB) ValueFlush {
	if !db.Opts().SyncWrites || !knownBadger() {
		return ValueFlush{}
	}
	o := private(private(reflect.ValueOf(db).Elem(), "vlog"), "opt")
	return ValueFlush{on: &o.Addr().Interface().(*badger.Options).SyncWrites, header: true}
}

// Set says whether the next commit writes to the value log. Only the writer of the database calls
// it, and only while no commit is running.
func (f *ValueFlush) Set(written bool) {
	if f.on != nil {
		*f.on, f.header = written || f.header, false
	}
}
