package guard

import (
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/skl"
	"github.com/hashicorp/go-hclog"
)

// The source of this release was read for what its private fields mean. Even a patch may change
// that.
const (
	badgerModule  = "github.com/dgraph-io/badger/v4"
	badgerRelease = "v4.9.6"
)

// WarnOfOtherBadger logs a warning if the program was built with a Badger that the guards were not
// tested with.
func WarnOfOtherBadger(log hclog.Logger) {
	if !knownBadger() {
		log.Warn("this program has another Badger than the tested one: a node takes more memory, "+
			"flushes take longer, and some faults of the disk may go unnoticed",
			"tested", badgerModule+" "+badgerRelease)
	}
}

// knownBadger reports whether Badger has the release and the fields that this package expects. A
// test's binary may not name its modules.
func knownBadger() bool {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dep := range info.Deps {
			if dep.Path == badgerModule && (dep.Replace != nil || dep.Version != badgerRelease) {
				return false
			}
		}
	}
	db := reflect.TypeFor[badger.DB]()
	lock, _ := db.FieldByName("lock")
	mt, ok := db.FieldByName("mt")
	if !ok || lock.Type != reflect.TypeFor[sync.RWMutex]() ||
		mt.Type.String() != "*badger.memTable" {
		return false
	}
	vlog, ok := db.FieldByName("vlog")
	return ok && vlog.Type.Kind() == reflect.Struct && knownSkiplist() &&
		slices.Contains(fields(vlog.Type), "opt badger.Options") &&
		slices.Equal(fields(mt.Type.Elem()), []string{
			"sl *skl.Skiplist", "wal *badger.logFile", "maxVersion uint64", "opt badger.Options",
			"buf *bytes.Buffer",
		})
}

// skiplist has the layout of skl.Skiplist. Its nodes refer to each other by their offsets in buf.
type skiplist struct {
	height atomic.Int32
	head   *byte
	_      atomic.Int32
	arena  *struct {
		used atomic.Uint32
		buf  []byte
	}
	_ func()
}

func knownSkiplist() bool {
	list := reflect.TypeFor[skl.Skiplist]()
	return slices.Equal(fields(list), []string{
		"height atomic.Int32", "head *skl.node", "ref atomic.Int32", "arena *skl.Arena",
		"OnClose func()",
	}) && slices.Equal(fields(list.Field(1).Type.Elem()), []string{
		"value atomic.Uint64", "keyOffset uint32", "keySize uint16", "height uint16",
		"tower [20]atomic.Uint32",
	}) && slices.Equal(fields(reflect.TypeFor[skl.Arena]()),
		[]string{"n atomic.Uint32", "buf []uint8"})
}

// inside returns the private fields of a skiplist. knownBadger must be true.
func inside(list *skl.Skiplist) *skiplist { return (*skiplist)(unsafe.Pointer(list)) }

// fields returns the name and type of each field of a struct.
func fields(t reflect.Type) (list []string) {
	for f := range t.Fields() {
		list = append(list, f.Name+" "+f.Type.String())
	}
	return list
}

// private returns a private field of a struct, so that it can be read and set.
func private(v reflect.Value, name string) reflect.Value {
	f := v.FieldByName(name)
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}
