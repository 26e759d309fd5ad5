package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
)

// TaintFile in the directory of a database says that a compaction has merged a damaged table. The
// new tables pass all checks, so this empty file is the only evidence. Only an operator removes it.
const TaintFile = "TAINTED"

// Taint durably creates TaintFile.
func Taint(fsys disk.FS, dir string) error {
	f, err := fsys.OpenFile(filepath.Join(dir, TaintFile), os.O_CREATE|os.O_WRONLY)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), fsys.Sync(dir))
}

// CheckTaint returns an error that matches storage.ErrDamaged if a database has TaintFile.
func CheckTaint(dir string) error {
	path := filepath.Join(dir, TaintFile)
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%w: a compaction has merged a damaged table, so some entries may be wrong "+
			"or missing; restore a backup, or remove %s to accept that", storage.ErrDamaged, path)
	}
	return nil
}
