package consensus

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
)

// A directory gets a new disk ID after each damage, and may later be put back to a time before
// that. It then finds that the server ID of its node names another disk. To tell that from a disk
// that an operator has replaced, all IDs of one directory begin with the same bytes, its origin.

const (
	originFile = "raft.origin" // outlasts a damaged log
	originLen  = 8
)

// newDisk draws a disk ID. It has a new origin unless origin is one.
func newDisk(origin []byte) cluster.ID {
	id := cluster.NewID()
	if len(origin) == originLen {
		copy(id[:], origin)
	}
	return id
}

func originOf(disk cluster.ID) []byte { return disk[:originLen] }

// openDisk draws the ID of this voter's disk, at the first start and after damage.
func (c *Coordinator) openDisk() error {
	path := filepath.Join(c.opts.Dir, originFile)
	origin, _ := os.ReadFile(path) // without it, a copy from before now only needs an operator
	if c.disk().IsZero() {
		id := newDisk(origin)
		if err := c.store.Set(diskKey, id[:]); err != nil {
			return err
		}
	}
	if now := originOf(c.disk()); !bytes.Equal(origin, now) {
		if err := disk.Replace(c.opts.fs(), path, now); err != nil {
			c.log.Debug("cannot note the origin of this voter's directory", "error", err)
		}
	}
	return nil
}
