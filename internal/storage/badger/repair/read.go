package repair

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// deletionMarker is Badger's flag of a version that deletes its key.
const deletionMarker = 1

// readTable calls f with the blocks of a table, which are valid until f returns.
func (p *Plan) readTable(id uint64, f func(*guard.Blocks)) error {
	path := table.NewFilename(id, p.Dir)
	return mapped.Read(path, func(data []byte) error {
		blocks, err := guard.NewBlocks(data, p.Key)
		if err != nil {
			return refusal("table %s: %v, so it is not known which keys it had", path, err)
		}
		f(blocks)
		return nil
	})
}

// findLostBlocks reads all tables, and corrects their flipped bits. It returns their highest
// version.
func (p *Plan) findLostBlocks(ctx context.Context) (highest uint64, err error) {
	tables := guard.Tables{Dir: p.Dir, Key: p.Key, Mended: func(error) { p.Corrected++ }}
	firstKeys := map[int][][]byte{} // of the tables on each level
	for _, id := range slices.Sorted(maps.Keys(p.tables)) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		level := int(p.tables[id].Level)
		isSound := tables.Verify(id, guard.Keys{}) == nil
		err := p.readTable(id, func(blocks *guard.Blocks) {
			highest = max(highest, blocks.MaxVersion())
			firstKeys[level] = append(firstKeys[level], blocks.FirstKey(0))
			if !isSound {
				p.lost = append(p.lost, lostBlocksOf(blocks, id, level)...)
			}
		})
		if err != nil {
			return 0, err
		}
	}
	// Below level 0, the last block of a table ends before the next table of its level.
	for _, b := range p.lost {
		for _, next := range firstKeys[b.level] {
			if b.level > 0 && y.CompareKeys(next, b.from) > 0 &&
				(b.to == nil || y.CompareKeys(next, b.to) < 0) {
				b.to = next
			}
		}
	}
	p.Blocks = len(p.lost)
	return highest, nil
}

func lostBlocksOf(blocks *guard.Blocks, id uint64, level int) (lost []*lostBlock) {
	filter := blocks.Filter()
	for i := range blocks.Len() {
		if _, sound := blocks.Entries(i); sound {
			continue
		}
		b := &lostBlock{table: id, level: level, maxVersion: blocks.MaxVersion(), filter: filter,
			from: blocks.FirstKey(i)}
		if i+1 < blocks.Len() {
			b.to = blocks.FirstKey(i + 1)
		}
		lost = append(lost, b)
	}
	return lost
}

// matters reports whether the repair needs the versions of the keys between two others, as for
// lostBlock.overlaps. It needs all of the engine's own keys.
func (p *Plan) matters(first, last []byte) bool {
	return last == nil || last[0] == layout.MetaPrefix ||
		slices.ContainsFunc(p.lost, func(b *lostBlock) bool { return b.overlaps(first, last) })
}

// collectTables adds the versions that matter from the sound blocks of all tables.
func (p *Plan) collectTables(ctx context.Context, found survivors) error {
	for id, listed := range p.tables {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := p.readTable(id, func(blocks *guard.Blocks) {
			for i := range blocks.Len() {
				p.collectBlock(found, blocks, i, int(listed.Level))
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) collectBlock(found survivors, blocks *guard.Blocks, i, level int) {
	var last []byte
	if i+1 < blocks.Len() {
		last = y.ParseKey(blocks.FirstKey(i + 1))
	}
	if !p.matters(y.ParseKey(blocks.FirstKey(i)), last) {
		return
	}
	entries, _ := blocks.Entries(i) // a damaged block has none
	for _, e := range entries {
		key := y.ParseKey(e.Key)
		if !p.matters(key, key) {
			continue
		}
		isLive := e.Value.Meta&deletionMarker == 0 && e.Value.UserMeta&layout.FlagTombstone == 0
		found[string(key)] = append(found[string(key)], survivor{y.ParseTs(e.Key), level, isLive})
	}
}

// collectLogs adds the versions that matter from the write-ahead logs. highest is the highest
// version in the tables.
//
// The engine has kept some logs whose memtables became tables long ago. Badger would put their
// versions on top of later ones, so these logs are noted for removal instead.
func (p *Plan) collectLogs(found survivors, highest uint64) error {
	list, err := os.ReadDir(p.Dir)
	if err != nil {
		return err
	}
	for _, f := range list {
		if filepath.Ext(f.Name()) != ".mem" {
			continue
		}
		path := filepath.Join(p.Dir, f.Name())
		keys, last, err := p.readLog(path)
		if err != nil {
			return err
		}
		if last > 0 && last < highest {
			p.flushedLogs = append(p.flushedLogs, path)
			continue
		}
		for _, k := range keys {
			name := string(y.ParseKey(k))
			found[name] = append(found[name], survivor{version: y.ParseTs(k), level: writeAheadLevel})
		}
	}
	return nil
}

// readLog returns the keys that matter of a write-ahead log, with their versions, and the log's
// last version.
func (p *Plan) readLog(path string) (keys [][]byte, last uint64, err error) {
	err = mapped.Read(path, func(log []byte) error {
		for e := range vlog.WriteAheadEntries(log) {
			key, version, err := e.Key(p.Key)
			if err != nil {
				return err
			}
			last = version
			if p.matters(key, key) && !bytes.HasPrefix(key, []byte("!badger!")) {
				keys = append(keys, y.KeyWithTs(key, version))
			}
		}
		return nil
	})
	return keys, last, err
}
