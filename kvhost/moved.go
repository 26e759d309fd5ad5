package kvhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/budget"
)

// A host that runs alone has no better copy to wait for. So it starts on a copy of a directory that
// was not closed, if the store proves to be a whole prefix of its history (badger/whole.go).
//
// The voter's files need no such proof, because they are not used again. They may be of another
// moment than the store, and hold no data of the user. The host founds a new cluster around the
// store, as around that of a standalone node (adopt.go).

// takeCopy leaves such a copy ready for adopt, or refuses it. It leaves other directories alone.
func (c *settings) takeCopy(ctx context.Context) error {
	if !c.alone || c.toAdopt() {
		return nil
	}
	o := badger.Options{
		Dir: c.dirOf(1), Node: loneID, Cluster: loneCluster, Keys: c.keys,
		Logger: c.Logger.Named("badger"), Hooks: private.Of(&c.Node).Disk,
		Memory: budget.New(c.Node.MemoryBudget, c.Node.CacheBytes),
		Whole:  func() error { return disk.MkdirAll(c.fs, filepath.Join(c.Dir, adoptingDir)) },
	}
	if store, mixed := badger.MixedStore(o); !mixed || !c.hadAllData(store) {
		return nil
	}
	if c.isGuest { // taking the copy may raise the feature level
		return invalid("%s is a copy of a directory that was not closed; start the service first",
			c.Dir)
	}
	const restore = "restore a backup with `kvctl restore -standalone -dir DIR BACKUP`"
	e, err := badger.Open(ctx, o)
	switch {
	case err == nil:
		err = e.Close()
	case errors.Is(err, badger.ErrNotWhole):
		return fmt.Errorf("%w: %s may lack acknowledged writes: %w; stop the original and copy "+
			"all of it into an empty directory, or %s; to go on with what it has, the command is "+
			"`kvctl standalone -dir DIR`", kv.ErrNoOwner, c.Dir, err, restore)
	case errors.Is(err, kv.ErrDamaged):
		err = fmt.Errorf("%w; or %s", err, restore)
	}
	return cmp.Or(ctx.Err(), storeError(c.Dir, err))
}

// hadAllData reports whether the voter lists a store as the one that has all data of the cluster.
// If there are several groups, nothing proves that the copies of their stores are of one moment.
// A store that is not in sync had lost something before it was copied. loneDoubt refuses these.
func (c *settings) hadAllData(store cluster.StoreID) bool {
	s, err := consensus.Inspect(filepath.Join(c.Dir, voterDir))
	if err != nil || len(s.View.Groups) != 1 || !s.View.Unowned().IsEmpty() {
		return false // the voter reports its faults when it opens
	}
	g := s.View.Groups[s.View.GroupIDs()[0]]
	return len(g.Members) == 1 && g.Members[0].InSync && g.Members[0].Store == store
}
