package kvhost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/localsock"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhost/internal/mux"
)

// Standalone makes the directory of the last host of a cluster one that kv.Open takes, with all the
// data. `kvctl standalone` calls it. The node keeps the host's ID. The other files of the host move
// into a folder former-host-N, which you may delete.
//
// The host must be closed (kv.ErrLocked). It must be the only voter, and hold the only copy of a
// single group. Otherwise nothing changes, and the error matches kv.ErrInvalid and says what to do.
// For a host that runs alone, Standalone also accepts a copy that may lack its last writes.
//
// If Standalone fails or is killed half-way, Open and kv.Open refuse the directory. Call it again.
// It does nothing to the directory of a standalone node.
func Standalone(ctx context.Context, dir string) error { return standalone(ctx, disk.OS{}, dir) }

func standalone(ctx context.Context, fsys disk.FS, dir string) (err error) {
	leaving := filepath.Join(dir, leavingDir)
	from := leaving
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case holds(dir, leavingDir):
	case datadir.IsStandalone(dir) && !holds(dir, adoptingDir):
		return nil
	default:
		if from, err = onlyCopy(dir); err != nil {
			return err
		}
	}
	lock, err := datadir.Lock(from)
	if err != nil {
		return storeError(dir, err)
	}
	defer func() { err = errors.Join(err, datadir.Unlock(lock)) }()
	// One step notes which node it is, and keeps the host from starting.
	if from != leaving {
		if err := errors.Join(fsys.Rename(from, leaving), fsys.Sync(dir)); err != nil {
			return diskError(err)
		}
	}
	return storeError(dir, finishLeaving(fsys, dir))
}

// onlyCopy returns the directory of the node that has all data of a cluster of one host.
func onlyCopy(dir string) (string, error) {
	o, err := readOwner(dir)
	if err != nil {
		return "", err
	}
	if dir == "" || o == (owner{}) || holds(dir, adoptingDir) {
		return "", invalid("%q is not the directory of a host that has run", dir)
	}
	s, err := consensus.Inspect(filepath.Join(dir, voterDir))
	if err != nil {
		return "", voterError(err)
	}
	if len(s.Voters) != 1 || s.Voters[0].ID != o.ID {
		return "", invalid("%q is not the only voter; list only one host in Peers, restart the "+
			"hosts in turn, and wait: `kvctl status -wait settled`", o.ID)
	}
	if len(s.View.Groups) != 1 || !s.View.Unowned().IsEmpty() {
		return "", invalid("a standalone node holds one group with all slots, and this cluster "+
			"has %d; groups do not merge, so go on with one peer", len(s.View.Groups))
	}
	g := s.View.Groups[s.View.GroupIDs()[0]]
	for _, m := range g.Members {
		if host := m.Node.Host(); host != o.ID {
			return "", invalid("host %q holds a copy, which may be the latest; start both hosts, "+
				"and run `kvctl drain %s`", host, host)
		}
	}
	holder := g.Primary
	if o.Addr == survey.LoneAddr && len(g.Members) == 1 { // see loneDoubt
		holder = g.Members[0].MemberID
	}
	_, number := mux.Parse(holder.Node)
	from := (&settings{Options: Options{Dir: dir}}).dirOf(number)
	if holder.IsZero() || !badger.Exists(from) {
		return "", invalid("the group has no primary; start the host, and see `kvctl status`")
	}
	return from, nil
}

// finishLeaving puts the host's files aside, and moves the store up from leavingDir.
func finishLeaving(fsys disk.FS, dir string) error {
	leaving := filepath.Join(dir, leavingDir)
	if badger.Exists(leaving) {
		if err := putHostAside(fsys, dir); err != nil {
			return err
		}
		if err := datadir.Move(fsys, leaving, dir); err != nil {
			return err
		}
	}
	if err := datadir.Disown(fsys, dir, ""); err != nil {
		return err
	}
	return errors.Join(fsys.RemoveAll(leaving), fsys.Sync(dir))
}

// putHostAside removes nothing: another node may hold data that an operator has yet to look at.
func putHostAside(fsys disk.FS, dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	aside := filepath.Join(dir, datadir.FormerHostPrefix+cluster.NewID().String()[:8])
	for _, f := range files {
		switch stem, _ := mux.Parse(cluster.NodeID(f.Name())); stem {
		case nodeDir, voterDir, retiredDir, ownerFile, ownerFile + disk.TempSuffix, formerFile,
			formerFile + disk.TempSuffix, localsock.Folder:
			if err := disk.MkdirAll(fsys, aside); err != nil {
				return err
			}
			err := fsys.Rename(filepath.Join(dir, f.Name()), filepath.Join(aside, f.Name()))
			if err = errors.Join(err, fsys.Sync(aside)); err != nil {
				return fmt.Errorf("put %s aside: %w", f.Name(), err)
			}
		}
	}
	return fsys.Sync(dir)
}
