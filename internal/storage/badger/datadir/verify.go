package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
)

// Badger trusts its files. If one is cut short, the process ends when Badger opens it. If a block
// is bad, Badger acts as if its keys were not there. If a damaged MANIFEST does not name a table,
// Badger removes that table. So everything is checked before Badger opens it.

// Check says how Verify checks a database.
type Check struct {
	// Outlast lets Verify correct flipped bits in tables, and accept value logs of a wrong length,
	// whose loss costs only their own values. It gets both, perhaps from several goroutines at once.
	Outlast func(damage error)
	// If the tables have more than QuickAbove bytes, and that is not 0, only those with versions
	// above Safe are verified in full. Of the others, the index and the engine's own keys are.
	QuickAbove int64
	Safe       uint64
	// Progress gets the bytes of tables that are done, like Outlast. It may be nil.
	Progress func(done, total int64)

	// Verify sets Partial if it has not verified all tables in full.
	Partial bool
}

// Verify checks the files of a database. It changes nothing, unless check has Outlast. check may be
// nil.
func (d *Dir) Verify(ctx context.Context, name string, check *Check) error {
	check = cmp.Or(check, &Check{})
	outlast := check.Outlast
	dir := d.File(name)
	if info, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return diskerr.Damaged("%s names %s, which is missing", CurrentFile, dir)
	} else if err != nil {
		return fmt.Errorf("look at %s: %w", dir, diskerr.Explain(d.Path, err))
	} else if !info.IsDir() {
		return diskerr.Damaged("%s is not a directory", dir)
	}
	if IsTainted(dir) {
		return TaintError(dir)
	}
	if err := d.verifySizes(outlast); err != nil {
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
	if err := d.verifyMerged(dir, dk, outlast != nil); err != nil {
		return diskerr.Explain(d.Path, err)
	}
	all := guard.Tables{Dir: dir, Key: dk, Mended: outlast, Progress: check.Progress}
	if check.Partial = check.QuickAbove > 0 && all.Size(tables) > check.QuickAbove; check.Partial {
		all.Old, all.OfOld = check.Safe, guard.Keys{From: []byte{layout.MetaPrefix}}
	}
	d.Tabled, err = all.VerifyAll(ctx, tables)
	if guard.IsBadBlock(err) {
		return fmt.Errorf("%w; without another copy or a backup, run `kvctl repair -dir DIR`", err)
	}
	if err == nil && d.Left.Closed && d.Tabled < progress.ReadSafe(dir).Seq {
		return diskerr.Damaged("%s does not list the newest tables", path)
	}
	return err
}

// verifySizes compares the files with META. After a clean end, all of them must be there. Otherwise
// a compaction may have removed some, but none may have another length.
func (d *Dir) verifySizes(outlast func(error)) error {
	for _, name := range slices.Sorted(maps.Keys(d.Meta.Files)) {
		want := d.Meta.Files[name]
		info, err := os.Stat(d.File(filepath.FromSlash(name)))
		var wrong string
		switch {
		case errors.Is(err, fs.ErrNotExist) && !d.Meta.Clean:
		case errors.Is(err, fs.ErrNotExist):
			wrong = "is missing"
		case err != nil:
			return fmt.Errorf("look at %s: %w", name, diskerr.Explain(d.Path, err))
		case info.Size() == 0 && !d.Meta.Clean &&
			(filepath.Ext(name) == ".sst" || filepath.Ext(name) == ".vlog"):
			// Badger empties a file before it removes it, and was killed in between. If MANIFEST
			// still names such a table, VerifyAll finds that. A value log is removed only when
			// nothing in it is live.
		case info.Size() > want && d.Left.Torn && filepath.Ext(name) == ".vlog":
			// Badger had cut the file to that length, and the loss of power has undone it. Nothing
			// points to what is behind it.
		case info.Size() != want:
			wrong = fmt.Sprintf("has %d bytes, it should have %d", info.Size(), want)
		}
		switch {
		case wrong == "":
		case outlast == nil || d.Left.Copied || filepath.Ext(name) != ".vlog":
			return diskerr.Damaged("%s %s", d.File(name), wrong)
		default:
			outlast(fmt.Errorf("%w: %s %s", storage.ErrDamaged, d.File(name), wrong))
		}
	}
	return nil
}
