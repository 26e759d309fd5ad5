package guard

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

func numberedKey(i int) []byte { return fmt.Appendf(nil, "key%03d", i) }

// writeLevel writes three tables of one level. Each has ten even keys, and a block for each key.
func writeLevel(t *testing.T, dir string) (level []badger.TableInfo) {
	for id := range 3 {
		info := badger.TableInfo{ID: uint64(id), Level: 6}
		b := table.NewTableBuilder(table.Options{BlockSize: 64, TableSize: 1 << 16})
		for i := 20 * id; i < 20*(id+1); i += 2 {
			info.Right = y.KeyWithTs(numberedKey(i), 1)
			b.Add(info.Right, y.ValueStruct{Value: make([]byte, 64)}, 0)
		}
		info.Left = y.KeyWithTs(numberedKey(20*id), 1)
		check(t, os.WriteFile(table.NewFilename(info.ID, dir), b.Finish(), 0o600))
		b.Close()
		level = append(level, info)
	}
	return level
}

// An iterator compares the next key of each level with the others, in either direction. So the keys
// on both sides of a range decide the result too, even if they are in another table.
func TestRangeIncludesTheKeysBesideIt(t *testing.T) {
	for _, c := range []struct {
		first, last, damaged int
		suspect              bool
	}{
		{23, 27, 28, true}, {23, 27, 22, true}, // in the same table
		{33, 38, 40, true}, {39, 39, 40, true}, // in the next one
		{20, 25, 18, true}, {19, 19, 18, true}, // in the one before
		{27, 23, 28, true}, // a damaged key has made the end of the range seem to come first
		{23, 27, 32, false}, {23, 27, 18, false}, {23, 27, 40, false},
	} {
		dir := t.TempDir()
		r := NewReads(dir, nil, true, nil)
		r.replace(r.newList(writeLevel(t, dir)))
		id := uint64(c.damaged / 20)
		content, err := os.ReadFile(table.NewFilename(id, dir))
		check(t, err)
		content[bytes.Index(content, numberedKey(c.damaged))] ^= 1
		check(t, os.WriteFile(table.NewFilename(id, dir), content, 0o600))
		got, err := r.View().CheckRange(numberedKey(c.first), numberedKey(c.last))
		check(t, err)
		if slices.Equal(got, []uint64{id}) != c.suspect {
			t.Errorf("%+v: the suspects are %v", c, got)
		}
		r.Close()
	}
}
