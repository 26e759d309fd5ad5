package guard

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// manifestOf puts entries together as Badger does.
func manifestOf(entries ...[]byte) []byte {
	b := []byte("Bdgr\x00\x00\x00\x08")
	for _, e := range entries {
		b = binary.BigEndian.AppendUint32(b, uint32(len(e)))
		b = binary.BigEndian.AppendUint32(b, crc32.Checksum(e, castagnoli))
		b = append(b, e...)
	}
	return b
}

// manifestSample makes a table of the level, and another, and removes that.
func manifestSample(level uint64) []byte {
	change := func(id, op, level uint64) []byte {
		c := []byte{1 << 3, byte(id), 2 << 3, byte(op), 3 << 3}
		c = binary.AppendUvarint(c, level)
		return append([]byte{1<<3 | 2, byte(len(c))}, c...)
	}
	return append(append(change(1, 0, level), change(2, 0, 1)...), change(2, 1, 0)...)
}

// FuzzManifest: Badger's list of tables, as it is and, with sums that are right, from its entries.
func FuzzManifest(f *testing.F) {
	good := manifestSample(6)
	f.Add(manifestOf(good), false)
	f.Add(manifestOf(good, manifestSample(1)), false) // table 1 is there already
	f.Add(manifestOf(good)[:30], false)
	f.Add(good, true)
	f.Add(manifestSample(maxLevels), true)
	f.Add(manifestSample(math.MaxUint32), true)
	path := filepath.Join(f.TempDir(), ManifestFile)
	f.Fuzz(func(t *testing.T, b []byte, sums bool) {
		if sums {
			b = manifestOf(b)
		}
		check(t, os.WriteFile(path, b, 0o600))
		var tables map[uint64]badger.TableManifest
		var err error
		bounded(t, len(b), func() { tables, _, err = ReadManifest(path) })
		if err != nil && !errors.Is(err, storage.ErrDamaged) {
			t.Fatal(err)
		}
		for id, m := range tables {
			if m.Level >= maxLevels {
				t.Fatalf("table %d is of level %d", id, m.Level)
			}
		}
	})
}

// A list of tables is read as Badger reads it, and one that would have Badger allocate without end
// is refused.
func TestManifestLevels(t *testing.T) {
	path := filepath.Join(t.TempDir(), ManifestFile)
	for _, tc := range []struct {
		level uint64
		want  error
	}{
		{0, nil}, {maxLevels - 1, nil}, {maxLevels, storage.ErrDamaged},
		{math.MaxUint32, storage.ErrDamaged},
	} {
		check(t, os.WriteFile(path, manifestOf(manifestSample(tc.level)), 0o600))
		tables, torn, err := ReadManifest(path)
		if !errors.Is(err, tc.want) || torn {
			t.Errorf("level %d: %v", tc.level, err)
		}
		if want := (map[uint64]badger.TableManifest{1: {Level: uint8(tc.level)}}); err == nil &&
			!reflect.DeepEqual(tables, want) {
			t.Errorf("level %d: %v, want %v", tc.level, tables, want)
		}
	}
}

// sampleTable is a small table of Badger's, without its footer, and its index.
func sampleTable(f *testing.F) (blocks, index []byte) {
	b := table.NewTableBuilder(table.Options{
		BlockSize: 512, TableSize: 1 << 20, BloomFalsePositive: 0.01,
		ChkMode: options.NoVerification,
	})
	defer b.Close()
	for i := range 40 {
		r := record.Record{LSN: 5, Key: []byte{'k', byte(i)}, Value: bytes.Repeat([]byte("v"), i)}
		ch := layout.NewChange(r.LSN, &r)
		b.Add(y.KeyWithTs(ch.Key, 9), y.ValueStruct{Value: ch.Value, UserMeta: ch.Meta}, 0)
	}
	data := b.Finish()
	index = readIndex(data).data
	if _, err := verifyBlocks(data, nil, Keys{}); err != nil {
		f.Fatal(err)
	}
	return data[:bytes.Index(data, index)], index
}

// tableOf puts a table together whose index is sound.
func tableOf(blocks, index []byte) []byte {
	b := append(append([]byte(nil), blocks...), index...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(index)))
	sum := binary.AppendUvarint([]byte{2 << 3}, uint64(crc32.Checksum(index, castagnoli)))
	b = append(b, sum...)
	return binary.BigEndian.AppendUint32(b, uint32(len(sum)))
}

// FuzzTable: a table of Badger's, as verify reads it before Badger does, as it is and, with a
// footer that is right, from its parts.
func FuzzTable(f *testing.F) {
	blocks, index := sampleTable(f)
	whole := tableOf(blocks, index)
	f.Add(whole, []byte(nil), false)
	f.Add(whole[:len(whole)/2], []byte(nil), false)
	f.Add(blocks, index, true)
	f.Add(blocks[:len(blocks)/2], index, true)
	f.Add(blocks, []byte("an index"), true)
	f.Add(blocks, make([]byte, 100), true)
	f.Add([]byte("short"), []byte(nil), false)
	path := table.NewFilename(1, f.TempDir())
	f.Fuzz(func(t *testing.T, data, index []byte, sums bool) {
		if sums {
			data = tableOf(data, index)
		}
		check(t, os.WriteFile(path, data, 0o600))
		var err error
		bounded(t, len(data), func() { err = Tables{Dir: filepath.Dir(path)}.Verify(1, Keys{}) })
		if err != nil && !errors.Is(err, storage.ErrDamaged) {
			t.Fatal(err)
		}
	})
}

func FuzzDiscard(f *testing.F) {
	entry := func(id, n uint64) []byte {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, id), n)
	}
	f.Add(append(entry(2, 50), entry(1, 100)...))
	f.Add(append(entry(1, 101), 1, 2, 3))
	f.Fuzz(func(t *testing.T, b []byte) {
		sizes := map[uint64]int64{1: 100, 2: 50, 7: 0}
		last := uint64(0)
		for out := plausible(b, sizes); len(out) > 0; out = out[DiscardEntry:] {
			id, n := binary.BigEndian.Uint64(out), binary.BigEndian.Uint64(out[8:])
			if size, ok := sizes[id]; !ok || id <= last || n > uint64(size) {
				t.Fatalf("file %d has %d dead bytes", id, n)
			}
			last = id
		}
	})
}

// bounded runs a decoder, and fails if it allocates more than a multiple of what it was given.
func bounded(t *testing.T, given int, f func()) {
	t.Helper()
	if got, limit := testkit.Allocated(f), uint64(64*given+testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes allocated for %d, at most %d", got, given, limit)
	}
}
