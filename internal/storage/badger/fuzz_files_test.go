package badger

import (
	"bytes"
	"encoding/json"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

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
	f.Add([]byte(`{"Format":1,"Node":"n","Store":"01000000000000000000000000000000","Files":{"store-1/\u0000":1,"../x":1}}`), []byte("store-1\n"))
	dir := f.TempDir()
	check(f, os.Mkdir(filepath.Join(dir, "store-1"), 0o700))
	f.Fuzz(func(t *testing.T, meta, current []byte) {
		check(t, os.WriteFile(filepath.Join(dir, metaFile), meta, 0o600))
		check(t, os.WriteFile(filepath.Join(dir, currentFile), current, 0o600))
		var d *directory
		var err error
		bounded(t, len(meta)+len(current), 0, func() {
			if d, err = openDirectory(&Options{Dir: dir}); err == nil {
				var name string
				if name, err = d.current(); err == nil {
					err = d.verify(t.Context(), name)
				}
				err = errors.Join(err, unlock(d.lock))
			}
		})
		if err != nil && !errors.Is(err, storage.ErrDamaged) && !errors.Is(err, storage.ErrForeign) {
			t.Fatal(err)
		}
		if d == nil {
			return
		}
		again := &directory{fs: disk.OS{}, path: dir}
		b, err := json.Marshal(d.meta)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, metaFile), b, 0o600))
		if err := again.read(&Options{}); err != nil || !reflect.DeepEqual(again.meta, d.meta) {
			t.Fatalf("%+v became %+v, %v", d.meta, again.meta, err)
		}
	})
}

// FuzzSpool: a staging file, and a part of it as a marker or a plan names it.
func FuzzSpool(f *testing.F) {
	run := record.Append(nil, &record.Record{LSN: 5, Key: []byte("k"), Value: []byte("v")})
	file := append(bytes.Clone(spoolMagic), run...)
	f.Add(file, int64(len(spoolMagic)), int64(len(run)), crc32.Checksum(run, castagnoli))
	f.Add(file, int64(len(spoolMagic)), int64(len(run))+1, uint32(0))
	f.Add(file, int64(-1), int64(1), uint32(0))
	f.Add(file, int64(math.MaxInt64), int64(math.MaxInt64), uint32(0))
	f.Add(file, int64(0), int64(math.MaxInt64), uint32(0))
	f.Add(file[:5], int64(0), int64(5), uint32(0))
	f.Add([]byte{}, int64(0), int64(0), uint32(0))
	d := &directory{fs: disk.OS{}, path: f.TempDir()}
	const name = spoolPrefix + "1"
	f.Fuzz(func(t *testing.T, b []byte, off, size int64, sum uint32) {
		check(t, os.WriteFile(d.file(name), b, 0o600))
		var got []byte
		var err error
		bounded(t, len(b), 0, func() {
			var s *spool
			if s, err = openSpool(d, name); err == nil {
				got, err = s.read(segment{off: off, size: size, sum: sum}, nil)
				err = errors.Join(err, s.f.Close())
			}
		})
		if err != nil {
			if !errors.Is(err, storage.ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		if !bytes.HasPrefix(b, spoolMagic) || !bytes.Equal(got, b[off:off+size]) || crc32.Checksum(got, castagnoli) != sum {
			t.Fatalf("%d bytes at %d of %q are read as %q", size, off, b, got)
		}
	})
}
