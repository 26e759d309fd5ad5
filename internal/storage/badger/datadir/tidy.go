package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// SweepEmpty removes empty logs of Badger's. Badger creates a log first, and then gives it its
// size. If the process dies in between, Badger cannot open that log again.
//
// It also empties the value logs that Verify has found without a header.
func (d *Dir) SweepEmpty(name string) error {
	for _, log := range d.blank {
		path := filepath.Join(d.File(name), log)
		err := os.Truncate(path, guard.LogHeader)
		if err == nil {
			err = d.FS.Sync(path)
		}
		if err != nil {
			return fmt.Errorf("empty a log without a header: %w", diskerr.Explain(d.Path, err))
		}
	}
	list, err := os.ReadDir(d.File(name))
	if err != nil {
		return fmt.Errorf("list %s: %w", d.File(name), diskerr.Explain(d.Path, err))
	}
	for _, f := range list {
		if ext := filepath.Ext(f.Name()); ext != ".mem" && ext != ".vlog" {
			continue
		}
		info, err := f.Info()
		if err == nil && info.Size() == 0 {
			err = d.FS.Remove(filepath.Join(d.File(name), f.Name()))
		}
		if err != nil {
			return fmt.Errorf("remove an empty log: %w", diskerr.Explain(d.Path, err))
		}
	}
	return nil
}

// Tidy removes all databases except keep, all staging files, and the temporary files of META and
// CURRENT. It sets a database aside instead if that is marked as damaged.
func (d *Dir) Tidy(keep string) error {
	list, err := os.ReadDir(d.Path)
	if err != nil {
		return fmt.Errorf("list %s: %w", d.Path, diskerr.Explain(d.Path, err))
	}
	for _, f := range list {
		known, n := ParseName(f.Name())
		if f.Name() != keep && MayBeMarked(d.File(f.Name())) {
			if err := d.KeepAside(f.Name()); err != nil {
				return fmt.Errorf("set %s aside: %w", f.Name(), diskerr.Explain(d.Path, err))
			}
		} else if n > 0 && f.Name() != keep ||
			known && strings.HasSuffix(f.Name(), disk.TempSuffix) {
			if err := d.FS.RemoveAll(d.File(f.Name())); err != nil {
				return fmt.Errorf("remove %s: %w", f.Name(), diskerr.Explain(d.Path, err))
			}
		}
	}
	return nil
}
