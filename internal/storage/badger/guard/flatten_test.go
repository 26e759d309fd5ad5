package guard

import (
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

func TestSizeOfTheNextStep(t *testing.T) {
	table := func(level int, left, right string, size uint32, version uint64) badger.TableInfo {
		return badger.TableInfo{Level: level, MaxVersion: version,
			UncompressedSize: size - 1, IndexSz: 1, OnDiskSize: 1000 * size, // with long values
			Left: y.KeyWithTs([]byte(left), version), Right: y.KeyWithTs([]byte(right), version)}
	}
	lower := []badger.TableInfo{
		table(2, "a", "c", 10, 8), table(2, "d", "f", 20, 7),
		table(3, "a", "b", 100, 1), table(3, "c", "d", 200, 1), table(3, "f", "g", 400, 1),
		table(3, "h", "z", 800, 1),
	}
	levels := []badger.LevelInfo{{Level: 0, Size: 1}, {Level: 1, IsBaseLevel: true},
		{Level: 2, Size: 30}, {Level: 3, Size: 1500}}
	if level, bytes := nextStep(levels, lower); level != 2 || bytes != 620 {
		t.Errorf("the oldest table and those below it: level %d, %d bytes", level, bytes)
	}
	all := append(lower, table(0, "a", "z", 1, 9))
	if level, bytes := nextStep(levels, all); level != 0 || bytes != 1 {
		t.Errorf("into an empty level: level %d, %d bytes", level, bytes)
	}
	levels[1].IsBaseLevel, levels[2].IsBaseLevel = false, true
	if level, bytes := nextStep(levels, all); level != 0 || bytes != 31 {
		t.Errorf("into a level with tables: level %d, %d bytes", level, bytes)
	}
}
