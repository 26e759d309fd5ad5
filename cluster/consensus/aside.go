package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/internal/disk"
)

// A voter with damaged files has forgotten what it promised, like one that lost its disk. With
// Options.Readmit it moves the files aside, and comes in as an empty disk does. Unlike that one it
// knows that a cluster exists, so it founds none, and helps no other voter to.

// Directories within Options.Dir.
const (
	asideDir   = "damaged"     // the files, until the voter has its vote again
	movingDir  = "damaged.tmp" // the same, while they are being moved
	settledDir = "damaged.old" // the same, afterwards; the next ones replace them
)

func exists(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

// checkLogIsThere returns ErrDamaged if the log's file is gone or empty. The directory of the
// snapshots reveals that: a voter makes it only when that file is on the disk.
func checkLogIsThere(dir string) error {
	path := filepath.Join(dir, logFile)
	_, err := os.Lstat(path)
	if exists(dir, snapshotsDir) && (errors.Is(err, os.ErrNotExist) || isBlank(path)) {
		return errLostLog(dir)
	}
	return nil
}

func errLostLog(dir string) error {
	return fmt.Errorf("%w: %w: %s is gone from %s, or is empty", ErrDamaged, ErrStateLost,
		logFile, dir)
}

// errNoState explains why a directory holds nothing to recover.
func errNoState(dir, why string) error {
	if exists(dir, asideDir) {
		why = "was damaged, and its files are in " + filepath.Join(dir, asideDir)
	}
	return fmt.Errorf("%w: %s %s", ErrNoState, dir, why)
}

// comesBack reports whether the other voters admit this one with a new disk.
func (o Options) comesBack() bool {
	return o.Readmit && (o.StandBy || lists(o.Peers, o.ID)) &&
		slices.ContainsFunc(o.Peers, func(p Peer) bool { return p.ID != o.ID })
}

// remedy returns what an operator does about a damaged voter that does not come back by itself.
func (o Options) remedy() string {
	return fmt.Sprintf("keep %s; if the other voters are a majority, call RemoveVoter for %q, then "+
		"AddVoter for one with another ID and an empty directory; if not, call Recover on a "+
		"sound voter, or restore a backup", o.Dir, o.ID)
}

// soundStores opens the voter's stores, or empty ones in place of those that are damaged.
func (c *Coordinator) soundStores() (raft.LogStore, raft.StableStore, raft.SnapshotStore, error) {
	dir := c.opts.Dir
	if dir != "" && exists(dir, movingDir) {
		if err := setAside(c.opts.fs, dir); err != nil {
			return nil, nil, nil, err
		}
	}
	logs, stable, snaps, err := c.stores()
	if !errors.Is(err, ErrDamaged) {
		if err == nil && dir != "" && exists(dir, asideDir) {
			c.damage.Store(new(errAside(dir, ErrDamaged)))
		}
		return logs, stable, snaps, err
	}
	if !c.opts.comesBack() {
		return nil, nil, nil, fmt.Errorf("%w; %s", err, c.opts.remedy())
	}
	if fault := errors.Join(c.closeStore(), setAside(c.opts.fs, dir)); fault != nil {
		return nil, nil, nil, errors.Join(err, fault)
	}
	c.damage.Store(new(errAside(dir, err)))
	c.log.Warn("this voter's files are damaged; it has set them aside, and asks the other voters "+
		"for a new vote", "dir", filepath.Join(dir, asideDir), "error", err)
	return c.stores()
}

func errAside(dir string, cause error) error {
	return fmt.Errorf("%w; the files are in %s, and the voter waits for the others to admit it",
		cause, filepath.Join(dir, asideDir))
}

// setAside moves a voter's files to asideDir. After a crash, another call finishes the work. If
// asideDir is taken, those files stay, because the present ones have never had a vote.
func setAside(fs disk.FS, dir string) error {
	moving := filepath.Join(dir, movingDir)
	err := disk.MkdirAll(fs, moving)
	for _, name := range []string{snapshotsDir, logFile} {
		if err == nil && exists(dir, name) {
			err = fs.Rename(filepath.Join(dir, name), filepath.Join(moving, name))
		}
	}
	if err == nil {
		err = errors.Join(fs.Sync(moving), fs.Sync(dir))
	}
	if err == nil && exists(dir, asideDir) {
		err = fs.RemoveAll(moving)
	} else if err == nil {
		err = fs.Rename(moving, filepath.Join(dir, asideDir))
	}
	if err == nil {
		err = fs.Sync(dir)
	}
	if err != nil {
		return fmt.Errorf("set the damaged files in %s aside: %w", dir, err)
	}
	return nil
}

// settleDamage ends the state of damage once this voter has a vote again, or needs none.
func (c *Coordinator) settleDamage() error {
	if c.damage.Load() == nil || c.exposed.Load() != nil || !c.Status().Votes && !c.sitsOut() {
		return nil
	}
	if c.wasPutBack() {
		if err := c.store.Set(putBackKey, nil); err != nil {
			return err
		}
	}
	if fs, dir := c.opts.fs, c.opts.Dir; exists(dir, asideDir) {
		old := filepath.Join(dir, settledDir)
		err := errors.Join(fs.RemoveAll(old), fs.Rename(filepath.Join(dir, asideDir), old))
		if err := errors.Join(err, fs.Sync(dir)); err != nil {
			return err
		}
	}
	c.damage.Store(nil)
	c.log.Info("this voter has recovered from the damage to its files")
	return nil
}
