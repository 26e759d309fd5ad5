package badger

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

// verify checks the files of a database. It changes nothing.
func (d *directory) verify(ctx context.Context, name string) error {
	dir := d.file(name)
	if info, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return diskerr.Damaged("%s names %s, which is missing", currentFile, dir)
	} else if err != nil {
		return fmt.Errorf("look at %s: %w", dir, diskerr.Explain(d.path, err))
	} else if !info.IsDir() {
		return diskerr.Damaged("%s is not a directory", dir)
	}
	if err := d.verifySizes(); err != nil {
		return err
	}
	if err := guard.VerifyHeaders(dir); err != nil {
		return diskerr.Explain(d.path, err)
	}
	path := filepath.Join(dir, guard.ManifestFile)
	tables, torn, err := guard.ReadManifest(path)
	if err == nil && torn && !d.left.torn {
		err = diskerr.Damaged("its last entry is cut short")
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, diskerr.Explain(d.path, err))
	}
	d.tabled, err = guard.VerifyTables(ctx, dir, tables)
	return err
}

// verifySizes compares the files with META. After a clean end, all of them must be there. Otherwise
// a compaction may have removed some, but none may have another length.
func (d *directory) verifySizes() error {
	for _, name := range slices.Sorted(maps.Keys(d.meta.Files)) {
		want := d.meta.Files[name]
		info, err := os.Stat(d.file(filepath.FromSlash(name)))
		switch {
		case errors.Is(err, fs.ErrNotExist) && !d.meta.Clean:
		case errors.Is(err, fs.ErrNotExist):
			return diskerr.Damaged("%s is missing", d.file(name))
		case err != nil:
			return fmt.Errorf("look at %s: %w", name, diskerr.Explain(d.path, err))
		case info.Size() == 0 && !d.meta.Clean &&
			(filepath.Ext(name) == ".sst" || filepath.Ext(name) == ".vlog"):
			// Badger empties a file before it removes it, and was killed in between. If MANIFEST
			// still names such a table, VerifyTables finds that. A value log is removed only when
			// nothing in it is live.
		case info.Size() > want && d.left.torn && filepath.Ext(name) == ".vlog":
			// Badger had cut the file to that length, and the loss of power has undone it. Nothing
			// points to what is behind it.
		case info.Size() != want:
			return diskerr.Damaged("%s has %d bytes, it should have %d", d.file(name), info.Size(), want)
		}
	}
	return nil
}
