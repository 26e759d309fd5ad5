package guard

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// manifestMagic is how Badger v4 begins its list of tables. Each entry of the list is a set of
// changes behind its length and its checksum.
const manifestMagic = "Bdgr\x00\x00\x00\x08"

// Change is one entry of ManifestFile. The flush of a memtable adds a table. A compaction adds its
// results, and removes its inputs.
type Change struct {
	Added   map[uint64]badger.TableManifest
	Removed []uint64
}

// ReadChanges returns the complete entries of a file that ReadManifest accepts, the oldest first.
func ReadChanges(path string) (changes []Change, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	err = eachManifestEntry(data, func(entry []byte) error {
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(entry, &set); err != nil {
			return err
		}
		change := Change{Added: map[uint64]badger.TableManifest{}}
		for _, c := range set.Changes {
			if c.Op == pb.ManifestChange_DELETE {
				change.Removed = append(change.Removed, c.Id)
			} else {
				change.Added[c.Id] = badger.TableManifest{Level: uint8(c.Level), KeyID: c.KeyId}
			}
		}
		changes = append(changes, change)
		return nil
	})
	if err != nil {
		return nil, diskerr.Damaged("%s: %w", path, err)
	}
	return changes, nil
}

// EncodeManifest returns the content of a ManifestFile that lists some tables.
func EncodeManifest(tables map[uint64]badger.TableManifest) ([]byte, error) {
	var set pb.ManifestChangeSet
	for _, id := range slices.Sorted(maps.Keys(tables)) {
		set.Changes = append(set.Changes, &pb.ManifestChange{
			Id:    id,
			Op:    pb.ManifestChange_CREATE,
			Level: uint32(tables[id].Level),
			KeyId: tables[id].KeyID,
		})
	}
	entry, err := proto.Marshal(&set)
	if err != nil {
		return nil, err
	}
	data := binary.BigEndian.AppendUint32([]byte(manifestMagic), uint32(len(entry)))
	data = binary.BigEndian.AppendUint32(data, crc32.Checksum(entry, castagnoli))
	return append(data, entry...), nil
}
