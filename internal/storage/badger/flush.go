package badger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// syncFiles flushes everything that was committed. Badger's own Sync leaves out the log of a
// memtable that is no longer written to.
func (c *content) syncFiles() error {
	if c.dir == "" {
		return nil
	}
	list, err := os.ReadDir(c.dir)
	if err != nil {
		return err
	}
	for _, f := range list {
		if ext := filepath.Ext(f.Name()); ext != ".mem" && ext != ".vlog" {
			continue // Badger flushes tables when it makes them
		}
		err := c.hooks.fs().Sync(filepath.Join(c.dir, f.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := c.hooks.fs().Sync(c.dir); err != nil {
		return err
	}
	return c.hooks.at("flushed")
}

// flush flushes everything that was committed. If that fails, data may be lost, and the next flush
// may succeed all the same. So nothing more is committed. A file that could not even be opened,
// because too many are open, can be flushed later.
func (e *Engine) flush(c *content) error {
	err := c.syncFiles()
	if err == nil {
		return nil
	}
	tooMany := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	err = fmt.Errorf("flush %s: %w", c.dir, diskerr.Explain(e.o.Dir, err))
	if !tooMany {
		e.fail(err)
	}
	return err
}
