package badger

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
	for _, f := range list {
		if ext := filepath.Ext(f.Name()); ext != ".mem" && ext != ".vlog" {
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
	return c.hooks.at("flushed")
}
