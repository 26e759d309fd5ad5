package kvhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
)

// A host that finds the store of a standalone node founds a cluster of one peer around it, before
// anybody can reach its voter. The other peers then come in as after any change of Peers.
//
// adoptingDir stands from the first change to the last. kv.Open refuses a directory that has it,
// and Open begins again. So the process may die at any point.

// toAdopt reports whether the directory holds a standalone store: at its top, or in nodeDir if
// somebody has moved it there.
func (c *settings) toAdopt() bool {
	return c.Dir != "" && (holds(c.Dir, adoptingDir) || datadir.IsStandalone(c.Dir) ||
		datadir.IsStandalone(c.dirOf(1)) && !holds(c.Dir, voterDir) && !holds(c.Dir, ownerFile))
}

// adopt makes the directory of a standalone node that of a host. It does the same for a copy that
// takeCopy accepts, and leaves any other directory as it is.
func (c *settings) adopt(ctx context.Context) (err error) {
	if err := c.takeCopy(ctx); err != nil {
		return err
	}
	if !c.toAdopt() {
		return nil
	}
	if !c.isPeer {
		return invalid("%s holds the data of a standalone node, which only a peer can bring into "+
			"a cluster; list %q in Options.Peers, or name an empty directory", c.Dir, c.ID)
	}
	if err := c.checkStandalone(ctx); err != nil {
		return err
	}
	lock, err := datadir.Lock(c.Dir)
	if err != nil {
		return storeError(c.Dir, err)
	}
	defer func() { err = errors.Join(err, datadir.Unlock(lock)) }()
	if !c.toAdopt() { // another process was faster
		return nil
	}
	if err := c.moveDown(); err != nil {
		return storeError(c.Dir, err)
	}
	c.note(c.ID, "")
	p := c.placement()
	if c.Copies == 0 {
		p.Copies = c.defaultCopies(1) // so that writes need not wait for the other peers
	}
	if err := c.runAlone(ctx, func(h *Host) error { return h.adoptNode(ctx, p) }); err != nil {
		return fmt.Errorf("take over the standalone node in %s: %w", c.Dir, err)
	}
	err = errors.Join(c.fs.Remove(filepath.Join(c.Dir, adoptingDir)), c.fs.Sync(c.Dir))
	if err == nil {
		_ = c.fs.Remove(lock.Name()) // it does no harm
		c.Logger.Info("the data of a standalone node is that of the cluster now", "dir", c.Dir)
	}
	return diskError(err)
}

// checkStandalone refuses a damaged store while kv.Open still takes its directory. A member would
// drop what is damaged and count on its group, and the new group has nothing else.
func (c *settings) checkStandalone(ctx context.Context) error {
	if holds(c.Dir, adoptingDir) {
		return nil // an earlier call has checked it
	}
	dir := c.Dir
	if !badger.Exists(dir) {
		dir = c.dirOf(1)
	}
	// Open finds what is missing after a crash. Inspect reads the long values of a closed store.
	e, err := badger.Open(ctx,
		badger.Options{Dir: dir, Keys: c.keys, Logger: c.Logger.Named("badger")})
	if err == nil {
		err = e.Close()
	}
	if err == nil {
		if _, err = badger.Inspect(ctx, dir, c.secrets()...); errors.Is(err, kv.ErrDamaged) {
			err = fmt.Errorf("%w; or write or delete the damaged keys through kv.Open", err)
		}
	}
	return cmp.Or(ctx.Err(), storeError(c.Dir, err))
}

// moveDown leaves the store in nodeDir under this host's ID, and no voter.
func (c *settings) moveDown() error {
	if (badger.Exists(c.Dir) && mayHold(c.dirOf(1), datadir.MetaFile)) ||
		(mayHold(c.Dir, voterDir) && !holds(c.Dir, adoptingDir)) {
		return fmt.Errorf("%w: it holds a standalone node and a host; move one away", kv.ErrForeign)
	}
	for _, name := range []string{adoptingDir, nodeDir} {
		if err := disk.MkdirAll(c.fs, filepath.Join(c.Dir, name)); err != nil {
			return err
		}
	}
	if err := datadir.Move(c.fs, c.Dir, c.dirOf(1)); err != nil {
		return err
	}
	lock, err := datadir.Lock(c.dirOf(1))
	if err != nil {
		return err
	}
	err = datadir.Disown(c.fs, c.dirOf(1), cluster.NodeID(c.ID))
	if err = errors.Join(err, datadir.Unlock(lock)); err != nil {
		return err
	}
	return errors.Join(c.fs.RemoveAll(filepath.Join(c.Dir, voterDir)), c.fs.Sync(c.Dir))
}

// mayHold is holds for a caller that replaces what is not there. A failed look proves no absence.
func mayHold(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return !errors.Is(err, os.ErrNotExist)
}

func (h *Host) adoptNode(ctx context.Context, p cluster.Placement) error {
	n, err := h.openNode(ctx, 1)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	_, err = n.AssignSlots(ctx, cluster.AllSlots(), kv.Adopt(), kv.GroupName(h.cfg.Cluster))
	if err == nil {
		_, err = h.coord.Propose(ctx, cluster.SetPlacement{New: p})
	}
	return err
}

// storeError lets an error about a directory match what kv.Open returns for the same fault.
func storeError(dir string, err error) error {
	if errors.As(err, new(*os.PathError)) || errors.As(err, new(*os.LinkError)) {
		return diskError(err)
	} else if err != nil {
		return fmt.Errorf("%w: %s: %w", kv.ErrStorage, dir, err)
	}
	return nil
}
