package badger

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// syncFiles flushes everything that the database has. Badger's own Sync leaves out the log of a
// memtable that is no longer written to.
func (c *content) syncFiles() error {
	if c.dir == "" {
		return nil
	}
	list, err := os.ReadDir(c.dir)
	if err != nil {
		return err
	}
	flushedBelow, newest := c.flushedBelow.Load(), uint64(0)
	for _, f := range list {
		id, isLog := vlog.ParseName(f.Name())
		newest = max(newest, id)
		if !isWriteAheadLog(f.Name()) && (!isLog || id < flushedBelow) {
			continue // Badger flushes tables when it makes them
		}
		err := c.fs.Sync(filepath.Join(c.dir, f.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := c.fs.Sync(c.dir); err != nil {
		return err
	}
	c.flushedBelow.Store(newest) // Badger finishes a value log before it begins the next
	return c.hooks.at("flushed")
}
