package guard

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2"
)

// Whichever byte of an index is damaged, a lookup that passes the check finds its key. Badger's
// cache keeps no index here, so it reads an encrypted one from the file each time.
func TestLookupThatPassesDependsOnNoDamagedByteOfTheIndex(t *testing.T) {
	const keys = 40
	secret := &pb.DataKey{KeyId: dataKeyID, Data: bytes.Repeat([]byte{7}, 32)}
	for name, c := range map[string]struct {
		key  *pb.DataKey
		maps bool
		step int // from one damaged byte to the next
	}{"plain": {nil, true, 1}, "encrypted": {secret, true, 1}, "unmapped": {nil, false, 11}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			tbl := writeTable(t, filepath.Join(dir, table.IDToFilename(1)), keys, c.key)
			r := NewReads(dir, c.key, c.maps, nil)
			defer r.Close()
			info := badger.TableInfo{ID: 1, Left: tbl.Smallest(), Right: tbl.Biggest()}
			r.replace(r.newList([]badger.TableInfo{info}))
			passes := func(key []byte) bool {
				suspects, err := r.View().CheckKey(key, newest, new(Lacking))
				check(t, err)
				return len(suspects) == 0
			}
			if !passes(numberedKey(0)) {
				t.Fatal("the sound table is suspect")
			}
			index, passed := readIndex(tbl.Data), 0
			for at := index.at; at < index.at+len(index.data); at += c.step {
				bit := byte(1) << (at % 8)
				tbl.Data[at] ^= bit
				for i := at % 5; i < keys; i += 5 {
					if key := numberedKey(i); passes(key) {
						passed++
						if !finds(tbl, key) {
							t.Fatalf("byte %d of the index hides %s", at-index.at, key)
						}
					}
				}
				tbl.Data[at] ^= bit
			}
			if passed == 0 {
				t.Error("each lookup depends on all of the index")
			}
		})
	}
}

// writeTable returns an open table with a block for each key. Its Data is the mapped file.
func writeTable(t *testing.T, path string, keys int, key *pb.DataKey) *table.Table {
	cache, err := ristretto.NewCache(
		&ristretto.Config[uint64, *fb.TableIndex]{NumCounters: 8, MaxCost: 1, BufferItems: 64})
	check(t, err)
	t.Cleanup(cache.Close)
	b := table.NewTableBuilder(table.Options{BlockSize: 64, TableSize: 1 << 20,
		BloomFalsePositive: 0.01, DataKey: key, IndexCache: cache})
	defer b.Close()
	for i := range keys {
		b.Add(y.KeyWithTs(numberedKey(i), 1), y.ValueStruct{Value: make([]byte, 64)}, 0)
	}
	tbl, err := table.CreateTable(path, b)
	check(t, err)
	t.Cleanup(func() { check(t, tbl.DecrRef()) })
	return tbl
}

// finds looks a key up as Badger does.
func finds(tbl *table.Table, key []byte) bool {
	if tbl.DoesNotHave(y.Hash(key)) {
		return false
	}
	it := tbl.NewIterator(0)
	defer it.Close()
	it.Seek(y.KeyWithTs(key, newest))
	return it.Valid() && bytes.Equal(y.ParseKey(it.Key()), key)
}
