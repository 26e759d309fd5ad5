package kvhost

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/disk"
)

// A voter's log may never show that the voter was removed. A host that has left its cluster and
// returns much later would take itself for a voter of a cluster that has lost its majority, and
// advise a recovery. So it notes that it has left, and returns as an empty host does.

const (
	// leftDir is empty. It stands while a host that was taken out of Peers has no vote and no copy.
	leftDir = "left"
	// formerVoterDir is the voter's directory from before the host last left.
	formerVoterDir = "raft.former"
)

// noteLeft notes whether this host, which was taken out of Peers, has given up all that it had.
func (c *settings) noteLeft(left bool) {
	if !c.unlisted || left == holds(c.Dir, leftDir) {
		return
	}
	path := filepath.Join(c.Dir, leftDir)
	var err error
	if left {
		err = disk.MkdirAll(c.fs, path)
	} else {
		err = errors.Join(c.fs.Remove(path), c.fs.Sync(c.Dir))
	}
	if err != nil {
		c.Logger.Warn("cannot note whether this host has left", "error", err)
	}
}

// dropFormerVote puts the voter's directory aside if the host has left, and now takes part again.
func (c *settings) dropFormerVote() error {
	if c.Dir == "" || c.unlisted || !holds(c.Dir, leftDir) {
		return nil
	}
	dir, aside := filepath.Join(c.Dir, voterDir), filepath.Join(c.Dir, formerVoterDir)
	if _, err := consensus.Inspect(dir); errors.Is(err, consensus.ErrLocked) {
		return voterError(err)
	}
	// An earlier release ignores the note, and may have made the host a peer again since.
	o, err := readOwner(c.Dir)
	if err != nil && !errors.Is(err, kv.ErrDamaged) { // checkDir has warned of damage
		return err
	}
	last := strings.Split(cmp.Or(o.Tried, o.Settled), ",")
	if !slices.Contains(last, c.ID) && holds(c.Dir, voterDir) {
		err := errors.Join(c.fs.RemoveAll(aside), c.fs.Rename(dir, aside), c.fs.Sync(c.Dir))
		if err != nil {
			return diskError(err)
		}
		c.Logger.Info("this host had left its cluster, and returns without its votes", "dir", aside)
	}
	return diskError(errors.Join(c.fs.Remove(filepath.Join(c.Dir, leftDir)), c.fs.Sync(c.Dir)))
}
