package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// Badger trusts its files. If one is cut short, the process ends when Badger opens it. If a block
// is bad, Badger acts as if its keys were not there. If a damaged MANIFEST does not name a table,
// Badger removes that table. So everything is checked before Badger opens it.

// Verify checks the files of a database. It changes nothing.
func (d *Dir) Verify(ctx context.Context, name string) error {
	dir := d.File(name)
	if info, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return diskerr.Damaged("%s names %s, which is missing", CurrentFile, dir)
	} else if err != nil {
		return fmt.Errorf("look at %s: %w", dir, diskerr.Explain(d.Path, err))
	} else if !info.IsDir() {
		return diskerr.Damaged("%s is not a directory", dir)
	}
	if err := d.verifySizes(); err != nil {
		return err
	}
	dk, err := guard.ReadDataKey(dir, d.Key)
	if err == nil {
		d.blank, err = guard.VerifyLogs(dir, dk)
	}
	if err != nil {
		return diskerr.Explain(d.Path, err)
	}
	for _, log := range d.blank {
		if d.Meta.Files[name+"/"+log] > guard.LogHeader { // its header was flushed
			return diskerr.Damaged("%s has no header", filepath.Join(dir, log))
		}
	}
	path := filepath.Join(dir, guard.ManifestFile)
	tables, torn, err := guard.ReadManifest(path)
	if err == nil && torn && !d.Left.Torn {
		err = diskerr.Damaged("its last entry is cut short")
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, diskerr.Explain(d.Path, err))
	}
	d.Tabled, err = guard.VerifyTables(ctx, dir, tables, dk)
	return err
}

// verifySizes compares the files with META. After a clean end, all of them must be there. Otherwise
// a compaction may have removed some, but none may have another length.
func (d *Dir) verifySizes() error {
	for _, name := range slices.Sorted(maps.Keys(d.Meta.Files)) {
		want := d.Meta.Files[name]
		info, err := os.Stat(d.File(filepath.FromSlash(name)))
		switch {
		case errors.Is(err, fs.ErrNotExist) && !d.Meta.Clean:
		case errors.Is(err, fs.ErrNotExist):
			return diskerr.Damaged("%s is missing", d.File(name))
		case err != nil:
			return fmt.Errorf("look at %s: %w", name, diskerr.Explain(d.Path, err))
		case info.Size() == 0 && !d.Meta.Clean &&
			(filepath.Ext(name) == ".sst" || filepath.Ext(name) == ".vlog"):
			// Badger empties a file before it removes it, and was killed in between. If MANIFEST
			// still names such a table, VerifyTables finds that. A value log is removed only when
			// nothing in it is live.
		case info.Size() > want && d.Left.Torn && filepath.Ext(name) == ".vlog":
			// Badger had cut the file to that length, and the loss of power has undone it. Nothing
			// points to what is behind it.
		case info.Size() != want:
			return diskerr.Damaged("%s has %d bytes, it should have %d",
				d.File(name), info.Size(), want)
		}
	}
	return nil
}
