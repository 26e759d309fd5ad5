package datadir

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// A compaction without results has removed the tables 1 and 3, and Badger has then begun another
// table 3. Both files are unreadable, but only the first can have been an input.
func TestAnUnfinishedTableIsNotTakenForAMergedOne(t *testing.T) {
	dir := t.TempDir()
	list, err := guard.EncodeManifest(map[uint64]badger.TableManifest{1: {}, 2: {}, 3: {}})
	if err != nil {
		t.Fatal(err)
	}
	removals := []byte{0x0a, 4, 0x08, 1, 0x10, 1, 0x0a, 4, 0x08, 3, 0x10, 1} // pb.ManifestChangeSet
	sum := crc32.Checksum(removals, crc32.MakeTable(crc32.Castagnoli))
	list = binary.BigEndian.AppendUint32(list, uint32(len(removals)))
	list = append(binary.BigEndian.AppendUint32(list, sum), removals...)
	for path, content := range map[string][]byte{
		filepath.Join(dir, guard.ManifestFile): list,
		table.NewFilename(1, dir):              make([]byte, 8192),
		table.NewFilename(3, dir):              make([]byte, 8192),
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, unnoted, err := MergedDamage(dir, nil)
	if err != nil || !slices.Equal(unnoted, []uint64{1}) {
		t.Errorf("got the tables %v, and %v; want only table 1", unnoted, err)
	}
}
