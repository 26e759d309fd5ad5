package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A kill between the two steps in which Badger removes a table leaves it empty, and unnamed: that
// is no damage.
func TestTableThatWasBeingRemoved(t *testing.T) {
	d := &Dir{FS: disk.OS{}, Path: t.TempDir()}
	d.Meta.Files = map[string]int64{"000006.sst": 407}
	check(t, os.WriteFile(d.File("000006.sst"), nil, 0o600))
	check(t, d.verifySizes(nil))
	d.Meta.Clean = true
	if err := d.verifySizes(nil); !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("after a clean end: %v", err)
	}
}

// FuzzDirectory: META and CURRENT as they may be found.
func FuzzDirectory(f *testing.F) {
	m := newMeta(&Options{Node: "n"})
	m.Files = map[string]int64{"store-1/MANIFEST": 16, "store-1/000001.sst": 7}
	for _, clean := range []bool{true, false} {
		m.Clean, m.Ready = clean, !clean
		b, err := json.MarshalIndent(m, "", "  ")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, []byte("store-1\n"))
		f.Add(b[:len(b)/2], []byte("store-1"))
		f.Add(append(b[:len(b):len(b)], b...), []byte("../store-1\n"))
	}
	f.Add([]byte("{}"), []byte(""))
	f.Add([]byte(`{"Format":2}`), []byte("store-0\n"))
	f.Add([]byte(`{"Format":1,"Node":"n","Store":"01000000000000000000000000000000",`+
		`"Files":{"store-1/\u0000":1,"../x":1}}`), []byte("store-1\n"))
	dir := f.TempDir()
	check(f, os.Mkdir(filepath.Join(dir, "store-1"), 0o700))
	f.Fuzz(func(t *testing.T, meta, current []byte) {
		check(t, os.WriteFile(filepath.Join(dir, MetaFile), meta, 0o600))
		check(t, os.WriteFile(filepath.Join(dir, CurrentFile), current, 0o600))
		var d *Dir
		var err error
		bounded(t, len(meta)+len(current), func() {
			if d, err = Open(&Options{Dir: dir}); err == nil {
				var name string
				if name, err = d.Current(); err == nil {
					err = d.Verify(t.Context(), name, nil)
				}
				err = errors.Join(err, Unlock(d.Lock))
			}
		})
		if err != nil && !errors.Is(err, storage.ErrDamaged) &&
			!errors.Is(err, storage.ErrForeign) && !errors.Is(err, storage.ErrKey) {
			t.Fatal(err)
		}
		if d == nil {
			return
		}
		again := &Dir{FS: disk.OS{}, Path: dir}
		b, err := json.Marshal(d.Meta)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, MetaFile), b, 0o600))
		if err := again.ReadMeta(&Options{}); err != nil || !reflect.DeepEqual(again.Meta, d.Meta) {
			t.Fatalf("%+v became %+v, %v", d.Meta, again.Meta, err)
		}
	})
}

// What a later release adds to META is left alone, unless that release says by the format that it
// must be known.
func TestMetaOfALaterRelease(t *testing.T) {
	m := newMeta(&Options{Node: "n"})
	b, err := json.Marshal(m)
	check(t, err)
	read := func(b []byte) error {
		d := &Dir{FS: disk.OS{}, Path: t.TempDir()}
		check(t, os.WriteFile(d.File(MetaFile), b, 0o600))
		return d.ReadMeta(&Options{})
	}
	if err := read(bytes.Replace(b, []byte("{"), []byte(`{"Added":[1],`), 1)); err != nil {
		t.Errorf("with a field more: %v", err)
	}
	later := bytes.Replace(b, []byte(`"Format":1`), []byte(`"Format":17`), 1)
	if err := read(later); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("with a later format: %v", err)
	}
}

var check = testkit.Must

// bounded runs a decoder, and fails if it allocates more than a multiple of what it was given.
func bounded(t *testing.T, given int, f func()) {
	t.Helper()
	if got, limit := testkit.Allocated(f), uint64(64*given+testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes allocated for %d, at most %d", got, given, limit)
	}
}

// A directory whose META cannot be opened must not pass for a new one, whose databases go.
func TestMetaThatIsListedButNotFound(t *testing.T) {
	dir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, "store-1"), 0o700))
	check(t, os.Symlink("elsewhere", filepath.Join(dir, MetaFile)))
	if d, err := Open(&Options{Dir: dir}); err == nil {
		check(t, Unlock(d.Lock))
		t.Errorf("it has opened, as %+v", d.Meta)
	}
}
