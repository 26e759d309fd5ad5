package stagefile

import (
	"bytes"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"testing"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// FuzzSpool: a staging file, and a part of it as a marker or a plan names it.
func FuzzSpool(f *testing.F) {
	run := record.Append(nil, &record.Record{LSN: 5, Key: []byte("k"), Value: []byte("v")})
	file := append(bytes.Clone(SpoolMagic), run...)
	f.Add(file, int64(len(SpoolMagic)), int64(len(run)), crc32.Checksum(run, castagnoli))
	f.Add(file, int64(len(SpoolMagic)), int64(len(run))+1, uint32(0))
	f.Add(file, int64(-1), int64(1), uint32(0))
	f.Add(file, int64(math.MaxInt64), int64(math.MaxInt64), uint32(0))
	f.Add(file, int64(0), int64(math.MaxInt64), uint32(0))
	f.Add(file[:5], int64(0), int64(5), uint32(0))
	f.Add([]byte{}, int64(0), int64(0), uint32(0))
	d := &datadir.Dir{FS: disk.OS{}, Path: f.TempDir()}
	const name = datadir.SpoolPrefix + "1"
	f.Fuzz(func(t *testing.T, b []byte, off, size int64, sum uint32) {
		check(t, os.WriteFile(d.File(name), b, 0o600))
		var got []byte
		var err error
		bounded(t, len(b), func() {
			var s *Spool
			if s, err = OpenSpool(d, name); err == nil {
				got, err = s.Read(Segment{Offset: off, Size: size, Sum: sum}, nil)
				err = errors.Join(err, s.F.Close())
			}
		})
		if err != nil {
			if !errors.Is(err, storage.ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		if !bytes.HasPrefix(b, SpoolMagic) || !bytes.Equal(got, b[off:off+size]) ||
			crc32.Checksum(got, castagnoli) != sum {
			t.Fatalf("%d bytes at %d of %q are read as %q", size, off, b, got)
		}
	})
}

var check = testkit.Must

// bounded runs a decoder, and fails if it allocates more than a multiple of what it was given.
func bounded(t *testing.T, given int, f func()) {
	t.Helper()
	if got, limit := testkit.Allocated(f), uint64(64*given+testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes allocated for %d, at most %d", got, given, limit)
	}
}
