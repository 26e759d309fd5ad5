package repair

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// Database is a closed database, whose directory the caller has locked.
type Database struct {
	Dir string
	FS  disk.FS
	Key *pb.DataKey // nil if the database is not encrypted
	// OpensAt is the version at which the next Open reads the engine's own keys.
	OpensAt uint64
	// OwnKeys are the engine's own keys that Open cannot do without.
	OwnKeys [][]byte
	// PartKey returns the key of a part of the value of one of OwnKeys.
	PartKey func(key []byte, n byte) []byte
}

// Report says what a repair does.
type Report struct {
	Undone    int // compactions
	Corrected int // tables whose flipped bits were corrected, without a loss
	Blocks    int // damaged blocks, whose entries are lost
	// Outdated are the user's keys that are deleted because a damaged block may have had a later
	// value for them, or their deletion.
	Outdated []string
}

// Plan is a repair that has not been carried out yet.
type Plan struct {
	Database
	Report

	tables      map[uint64]badger.TableManifest // that the repaired database lists
	lost        []*lostBlock
	markers     map[uint64][][]byte // the deletion markers that each damaged table gets
	flushedLogs []string            // the paths of write-ahead logs that are removed
}

func refusal(format string, args ...any) error {
	return fmt.Errorf("%w: it cannot be repaired safely: %s; keep the directory, and restore a "+
		"backup into an empty one", storage.ErrDamaged, fmt.Sprintf(format, args...))
}

// NewPlan reads a database, and plans its repair. It corrects flipped bits, notes damaged tables that
// were merged, and changes nothing else. If there is no safe repair, the error matches
// storage.ErrDamaged.
func NewPlan(ctx context.Context, db Database) (*Plan, error) {
	p := &Plan{Database: db, markers: map[uint64][][]byte{}}
	if err := p.undoCompactions(); err != nil {
		return nil, err
	}
	highest, err := p.findLostBlocks(ctx)
	if err != nil {
		return nil, err
	}
	found := survivors{}
	if err := p.collectLogs(found, highest); err != nil {
		return nil, err
	}
	if len(p.lost) == 0 {
		return p, nil
	}
	if err := p.collectTables(ctx, found); err != nil {
		return nil, err
	}
	if err := p.checkOwnKeys(found); err != nil {
		return nil, err
	}
	p.placeMarkers(found)
	return p, nil
}

// IsEmpty reports whether Apply has nothing to do.
func (p *Plan) IsEmpty() bool {
	return p.Undone == 0 && p.Blocks == 0 && !datadir.IsTainted(p.Dir)
}

// Apply carries out the repair. If it is interrupted, Open still refuses the database, and a new
// plan finishes the work.
func (p *Plan) Apply() error {
	if err := datadir.CreateEmpty(p.FS, p.Dir, guard.RecountFile); err != nil {
		return err
	}
	for _, path := range p.flushedLogs {
		if err := p.FS.Remove(path); err != nil {
			return err
		}
	}
	if err := p.FS.Sync(p.Dir); err != nil {
		return err
	}
	// The list comes first, because the tables that are written again no longer show their damage.
	if err := p.writeManifest(); err != nil {
		return err
	}
	for i, b := range p.lost {
		if i > 0 && p.lost[i-1].table == b.table {
			continue
		}
		if err := p.rewriteTable(b.table); err != nil {
			return err
		}
	}
	return datadir.ClearTaint(p.FS, p.Dir)
}

func (p *Plan) writeManifest() error {
	list, err := guard.EncodeManifest(p.tables)
	if err != nil {
		return err
	}
	return disk.Replace(p.FS, filepath.Join(p.Dir, guard.ManifestFile), list)
}

// rewriteTable replaces the file of a table. It keeps the ID, by which Badger orders level 0.
func (p *Plan) rewriteTable(id uint64) error {
	var content []byte
	err := p.readTable(id, func(blocks *guard.Blocks) {
		content = p.encodeTable(p.entriesAfterRepair(id, blocks))
	})
	if err != nil {
		return err
	}
	return disk.Replace(p.FS, table.NewFilename(id, p.Dir), content)
}

// entriesAfterRepair returns the entries of a table's sound blocks and its markers, in order.
func (p *Plan) entriesAfterRepair(id uint64, blocks *guard.Blocks) (entries []guard.TableEntry) {
	marker := y.ValueStruct{Meta: deletionMarker}
	for i := range blocks.Len() {
		found, _ := blocks.Entries(i) // a damaged block has none
		entries = append(entries, found...)
	}
	for _, key := range p.markers[id] {
		entries = append(entries, guard.TableEntry{Key: key, Value: marker})
	}
	if len(entries) == 0 { // Badger cannot open an empty table, and this entry is lost anyway
		return []guard.TableEntry{{Key: blocks.FirstKey(0), Value: marker}}
	}
	slices.SortFunc(entries, func(a, b guard.TableEntry) int { return y.CompareKeys(a.Key, b.Key) })
	return slices.CompactFunc(entries, func(a, b guard.TableEntry) bool {
		return bytes.Equal(a.Key, b.Key)
	})
}

func (p *Plan) encodeTable(entries []guard.TableEntry) []byte {
	defaults := badger.DefaultOptions(p.Dir)
	builder := table.NewTableBuilder(table.Options{
		TableSize:          uint64(defaults.BaseTableSize), // only the first allocation depends on it
		BlockSize:          defaults.BlockSize,
		BloomFalsePositive: defaults.BloomFalsePositive,
		DataKey:            p.Key,
	})
	defer builder.Close()
	for _, e := range entries {
		builder.Add(e.Key, e.Value, 0)
	}
	return builder.Finish()
}
