package badger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/badger/repair"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Repair removes the damaged blocks from the tables of a store that is not open, and that is the
// only copy of its data. Package repair says how. The next Open counts the keys anew.
//
// It calls accept before it gives anything up, and returns that function's error. If the directory
// is encrypted, its key must be among the secrets.
func Repair(
	ctx context.Context, dir string, accept func(repair.Report) error, secrets ...[]byte,
) (_ repair.Report, err error) {
	d, err := openStopped(dir, secrets)
	if err != nil {
		return repair.Report{}, err
	}
	defer func() { err = errors.Join(err, datadir.Unlock(d.Lock)) }()
	plan, err := planRepair(ctx, d)
	if err != nil {
		return repair.Report{}, err
	}
	if plan.IsEmpty() {
		return plan.Report, nil
	}
	if d.Meta.Cluster != "" && !d.Meta.Alone {
		return repair.Report{}, fmt.Errorf("%w: %s is not the only copy of its data; start the "+
			"other hosts, and the node fetches the data from them", storage.ErrDamaged, dir)
	}
	if err := accept(plan.Report); err != nil {
		return repair.Report{}, err
	}
	// META lists the lengths of files, which only those of the value logs keep.
	err = d.ChangeMeta(func(m *datadir.Meta) {
		m.Files = maps.Clone(m.Files)
		maps.DeleteFunc(m.Files, func(name string, _ int64) bool { return path.Ext(name) != ".vlog" })
	})
	if err != nil {
		return repair.Report{}, err
	}
	return plan.Report, diskerr.Explain(dir, plan.Apply())
}

// openStopped locks the directory of a store that is not open.
func openStopped(dir string, secrets [][]byte) (*datadir.Dir, error) {
	keys, err := crypt.NewKeys(secrets...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", storage.ErrOptions, err)
	}
	if !Exists(dir) {
		return nil, diskerr.Damaged("%s has no %s", dir, datadir.MetaFile)
	}
	return datadir.Open((&Options{Dir: dir, Keys: keys}).directory())
}

func planRepair(ctx context.Context, d *datadir.Dir) (*repair.Plan, error) {
	name, err := d.Current()
	if err != nil {
		return nil, err
	}
	if name == "" {
		return nil, diskerr.Damaged("%s has no %s", d.Path, datadir.CurrentFile)
	}
	dir := d.File(name)
	dataKey, err := guard.ReadDataKey(dir, d.Key)
	if err != nil {
		return nil, err
	}
	list := filepath.Join(dir, guard.ManifestFile)
	_, torn, err := guard.ReadManifest(list)
	if err == nil && torn && !d.Left.Torn { // a new list would hide that
		err = diskerr.Damaged("its last entry is cut short")
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", list, err)
	}
	return repair.NewPlan(ctx, repair.Database{
		Dir: dir, FS: d.FS, Key: dataKey, OpensAt: cmp.Or(progress.ReadSafe(dir).Seq, latest),
		OwnKeys: vitalKeys(), PartKey: partKey,
	})
}

// vitalKeys returns the engine's own keys that Open cannot rebuild.
func vitalKeys() [][]byte {
	keys := [][]byte{layout.ContentKey, layout.HistoryKey, layout.HorizonsKey,
		layout.WatermarksKey, layout.InstallKey, emptiedKey}
	for run := range uint64(layout.RingSize) {
		keys = append(keys, layout.RingKey(run))
	}
	return keys
}
