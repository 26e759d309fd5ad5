package datadir

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// NewStoreID returns an identity for data that may have lost something. That of a copy says so.
func (d *Dir) NewStoreID() cluster.StoreID {
	if d.Left.Copied {
		return cluster.NewCopyID(cluster.StoreID{}, 0)
	}
	return cluster.NewStoreID()
}

// settleCopy makes a verified copy of a closed database what its original was after Close.
//
// It removes the logs that Close had not left. A second pass of rsync keeps those of the first one,
// and Badger would bring their deleted keys back. And it flushes the rest, which cp does not.
func (d *Dir) settleCopy(name string) error {
	list, err := os.ReadDir(d.File(name))
	if err != nil {
		return fmt.Errorf("list %s: %w", d.File(name), diskerr.Explain(d.Path, err))
	}
	keep := map[string]int64{CurrentFile: 0}
	for _, f := range list {
		file, ext := name+"/"+f.Name(), filepath.Ext(f.Name())
		if _, left := d.Meta.Files[file]; left || ext != ".mem" && ext != ".vlog" {
			keep[file] = 0
		} else if err := d.FS.Remove(d.File(file)); err != nil {
			return fmt.Errorf("remove %s: %w", d.File(file), diskerr.Explain(d.Path, err))
		}
	}
	return d.flush(keep)
}

// flushCopy flushes a copy of a database that was not closed, which cp does not. The next safe
// position takes for granted that the tables are on the disk.
func (d *Dir) flushCopy(name string) error {
	list, err := os.ReadDir(d.File(name))
	if err != nil {
		return fmt.Errorf("list %s: %w", d.File(name), diskerr.Explain(d.Path, err))
	}
	files := map[string]int64{CurrentFile: 0}
	for _, f := range list {
		files[name+"/"+f.Name()] = 0
	}
	return d.flush(files)
}
