package repair

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// undoCompactions sets the tables of the plan: those that the database had before the first
// compaction that merged a damaged table, and those that memtables have become since. It undoes all
// later compactions too, because they may have dropped deletion markers that the older tables need.
func (p *Plan) undoCompactions() error {
	noted, unnoted, err := datadir.MergedDamage(p.Dir, p.Key)
	if err != nil {
		return err
	}
	// The plan corrects flipped bits, after which nothing else would show what was merged.
	for _, id := range unnoted {
		if err := datadir.Taint(p.FS, p.Dir, id); err != nil {
			return err
		}
	}
	damaged := slices.Concat(noted, unnoted)
	if len(damaged) == 0 && datadir.IsTainted(p.Dir) {
		return refusal("an earlier release has merged a damaged table, and has not kept its file")
	}
	changes, err := guard.ReadChanges(filepath.Join(p.Dir, guard.ManifestFile))
	if err != nil {
		return err
	}
	isDamaged := func(id uint64) bool { return slices.Contains(damaged, id) }
	p.tables = map[uint64]badger.TableManifest{}
	for _, change := range changes {
		isCompaction := len(change.Removed) > 0
		if isCompaction && (p.Undone > 0 || slices.ContainsFunc(change.Removed, isDamaged)) {
			p.Undone++
			continue
		}
		maps.Copy(p.tables, change.Added)
		for _, id := range change.Removed {
			delete(p.tables, id)
		}
	}
	for _, id := range slices.Concat(damaged, slices.Collect(maps.Keys(p.tables))) {
		if !datadir.HasTableFile(p.Dir, id) {
			return refusal("the file of table %d is missing or empty", id)
		}
	}
	// Badger shortens its list now and then, and so forgets the compactions.
	for _, id := range damaged {
		if _, listed := p.tables[id]; !listed && p.Undone == 0 {
			return refusal("%s no longer says where table %d belongs", guard.ManifestFile, id)
		}
	}
	return nil
}
