package guard

import (
	"reflect"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/skl"
)

// Memtable keeps the memtable of a calm database small.
//
// Badger allocates all the memory of a memtable at once. The same setting bounds a transaction, so
// it cannot be low, and it cannot change while the database is open. So Memtable copies the entries
// into a skiplist of another size, and puts that in the place of Badger's. Reads that are running
// finish on the old one. The write-ahead log and all settings stay as they are.
//
// For that it needs private fields of Badger. With any release but the one that it was written for,
// there is no Memtable. All methods accept a nil one, and then do nothing.
//
// Only the writer of the database calls the methods, and only while no commit is running. It must
// call MakeRoom before each commit: Badger ends the process if a skiplist overflows.
type Memtable struct {
	lock    *sync.RWMutex // DB.lock
	current reflect.Value // DB.mt
	full    int64         // the size of Badger's own skiplists
	small   *skl.Skiplist // the last small one that was put in place
	written int64         // at most so many bytes were added since the last call of Calm
}

const (
	// SmallBytes is the size of a small skiplist.
	SmallBytes = 3 << 20
	// roomBytes is how much room a skiplist has after Shrink.
	roomBytes = 1 << 20
	// calmBytes is how much a calm database adds from one call of Calm to the next. It is low,
	// because small memtables make small tables, and so more compactions for each byte.
	calmBytes = 64 << 10
	// entryBytes is the most that a skiplist adds to a key and its value: a node, its alignment,
	// the version, and the flags. slack covers entries that Badger adds, and the head.
	entryBytes = int64(skl.MaxNodeSize) + 8 + 8 + 16
	slack      = 32 << 10
)

// NewMemtable returns the Memtable of a database that has just been opened, and shrinks it. It
// returns nil if that is not possible, or would save little.
func NewMemtable(db *badger.DB) *Memtable {
	o := db.Opts()
	if o.InMemory || o.ReadOnly || o.MemTableSize < 3*SmallBytes || !knownBadger() {
		return nil
	}
	v := reflect.ValueOf(db).Elem()
	m := &Memtable{
		lock:    private(v, "lock").Addr().Interface().(*sync.RWMutex),
		current: private(v, "mt"),
		full:    o.MemTableSize + db.MaxBatchSize() + db.MaxBatchCount()*int64(skl.MaxNodeSize),
	}
	m.Shrink()
	return m
}

// list returns the skiplist that is written next. It needs no lock, because only a commit makes
// Badger change it.
func (m *Memtable) list() *skl.Skiplist {
	return (*skl.Skiplist)(m.current.Elem().Field(0).UnsafePointer())
}

// MakeRoom prepares for a commit of so many entries. bytes is the size of their keys and values, or
// of the pointers to long ones.
func (m *Memtable) MakeRoom(entries, bytes int64) {
	if m == nil {
		return
	}
	need := bytes + entries*entryBytes
	m.written += need
	if m.small != nil && m.small == m.list() && m.small.MemSize()+need+slack > SmallBytes {
		m.resize(m.full)
		m.small = nil
	}
}

// Calm reports whether little was written since its last call.
func (m *Memtable) Calm() bool {
	if m == nil {
		return false
	}
	written := m.written
	m.written = 0
	return written < calmBytes
}

// Shrink makes the memtable small. It returns false if that holds too much: see Retire.
func (m *Memtable) Shrink() bool {
	if m == nil {
		return true
	}
	list := m.list()
	if list.MemSize() > SmallBytes-roomBytes {
		return false
	}
	if list != m.small {
		m.small = m.resize(SmallBytes)
	}
	return true
}

// Retire makes the memtable count as full. At the next commit, Badger begins another one, and
// writes this one into a table.
func (m *Memtable) Retire() {
	if m != nil { // a memtable has its own copy of the options
		private(m.current.Elem(), "opt").Addr().Interface().(*badger.Options).MemTableSize = 0
	}
}

// resize replaces the memtable by a copy with a skiplist of the given size, and returns that.
func (m *Memtable) resize(size int64) *skl.Skiplist {
	old, list := m.list(), skl.NewSkiplist(size)
	from, to := inside(old), inside(list)
	// Nodes refer to each other by offsets, and the head has the same one in every skiplist. So the
	// bytes can be copied as they are. A commit would wait far longer for a Put of each entry.
	to.arena.used.Store(uint32(copy(to.arena.buf, from.arena.buf[:old.MemSize()])))
	to.height.Store(from.height.Load())

	// OnClose removes the write-ahead log, which now belongs to the copy.
	list.OnClose, old.OnClose = old.OnClose, nil
	// Readers use the fields of a memtable without a lock, so they must not change.
	mt := reflect.New(m.current.Type().Elem())
	mt.Elem().Set(m.current.Elem())
	private(mt.Elem(), "sl").Set(reflect.ValueOf(list))
	m.lock.Lock()
	m.current.Set(mt)
	m.lock.Unlock()
	old.DecrRef() // the last reader frees its memory
	return list
}
