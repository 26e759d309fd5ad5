package consensus

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// A voter with damaged files has forgotten what it promised, like one that lost its disk. With
// Options.Readmit it moves the files aside, and comes in as an empty disk does. Unlike that one it
// knows that a cluster exists, so it bootstraps none, and helps no other voter to.

// errNoState explains why a directory holds nothing to recover.
func errNoState(dir, why string) error {
	if raftstore.Exists(dir, raftstore.DamagedDir) {
		why = "was damaged, and its files are in " + filepath.Join(dir, raftstore.DamagedDir)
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
	return fmt.Sprintf("keep %s; if the other voters are a majority, call RemoveVoter for %q, "+
		"then AddVoter for one with another ID and an empty directory; if not, call Recover on "+
		"a sound voter, or restore a backup", o.Dir, o.ID)
}

// openSoundStorage opens the voter's stores, or empty ones in place of those that are damaged.
func (c *Coordinator) openSoundStorage() (raftnode.Storage, error) {
	dir := c.opts.Dir
	if dir != "" && raftstore.Exists(dir, raftstore.MovingDir) {
		if err := raftstore.SetAside(c.opts.fs(), dir); err != nil {
			return raftnode.Storage{}, err
		}
	}
	storage, err := c.openStorage()
	if !errors.Is(err, ErrDamaged) {
		if err == nil && dir != "" && raftstore.Exists(dir, raftstore.DamagedDir) {
			c.notice(membership.FoundDamage, errAside(dir, ErrDamaged))
		}
		return storage, err
	}
	if !c.opts.comesBack() {
		return raftnode.Storage{}, fmt.Errorf("%w; %s", err, c.opts.remedy())
	}
	if fault := errors.Join(c.closeStore(), raftstore.SetAside(c.opts.fs(), dir)); fault != nil {
		return raftnode.Storage{}, errors.Join(err, fault)
	}
	c.notice(membership.FoundDamage, errAside(dir, err))
	c.log.Warn("this voter's files are damaged; it has set them aside, and asks the other voters "+
		"for a new vote", "dir", filepath.Join(dir, raftstore.DamagedDir), "error", err)
	return c.openStorage()
}

func errAside(dir string, cause error) error {
	return fmt.Errorf("%w; the files are in %s, and the voter waits for the others to admit it",
		cause, filepath.Join(dir, raftstore.DamagedDir))
}

// hasDamage reports whether the directory still has a note of damage.
func (c *Coordinator) hasDamage() bool {
	return c.wasPutBack() || c.store != nil && raftstore.Exists(c.opts.Dir, raftstore.DamagedDir)
}

// settleDamage drops the notes of damage. Call it once this voter has a vote again, or needs none.
func (c *Coordinator) settleDamage() error {
	if c.wasPutBack() {
		if err := c.store.Set(putBackKey, nil); err != nil {
			return err
		}
	}
	if fs, dir := c.opts.fs(), c.opts.Dir; raftstore.Exists(dir, raftstore.DamagedDir) {
		old := filepath.Join(dir, raftstore.OldDamagedDir)
		err := errors.Join(fs.RemoveAll(old),
			fs.Rename(filepath.Join(dir, raftstore.DamagedDir), old))
		if err := errors.Join(err, fs.Sync(dir)); err != nil {
			return err
		}
	}
	c.log.Info("this voter has recovered from the damage to its files")
	return nil
}
