package guard

import (
	"reflect"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/skl"
)

// The source of this release was read for what its private fields mean. Even a patch may change
// that.
const (
	badgerModule  = "github.com/dgraph-io/badger/v4"
	badgerRelease = "v4.9.6"
)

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
	return ok && vlog.Type.Kind() == reflect.Struct &&
		slices.Contains(fields(reflect.TypeFor[skl.Skiplist]()), "height atomic.Int32") &&
		slices.Equal(fields(reflect.TypeFor[skl.Arena]()),
			[]string{"n atomic.Uint32", "buf []uint8"}) &&
		slices.Contains(fields(vlog.Type), "opt badger.Options") &&
		slices.Equal(fields(mt.Type.Elem()), []string{
			"sl *skl.Skiplist", "wal *badger.logFile", "maxVersion uint64", "opt badger.Options",
			"buf *bytes.Buffer",
		})
}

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
