package kvhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/kvhost/internal/mux"
	"github.com/hessonite/kv/transport"
)

// GroupBackup is the backup of one group, as Node.BackupCluster or BackupGroup wrote it.
type GroupBackup struct {
	Name  string      // that the restored group gets; may be empty
	Files []io.Reader // a full backup, and then the incremental ones in their order
}

// Restore prepares the empty Options.Dir of a peer, so that the peers start as a new cluster with
// the data of a backup. `kvctl restore` calls it. Call it on every peer, with the options for Open.
//
// The peer whose ID sorts first gets all groups, and needs space for them. They must be of one
// cluster, and their slots must add up to all. The other peers read no file. They note that they
// must bootstrap no cluster, so the hosts may start in any order. It is also enough to call Restore
// on that one peer, if it then runs before the others start with empty directories.
//
// If Options.Cluster is not the name of the backup's cluster, the data counts as a copy for staging:
// all jobs are paused until `kvctl jobs resume -all` or kvqueue.ResumeAll.
//
// If Options.Copies is set, the new cluster gets these Copies, Spread and SplitFloor. Otherwise it
// gets those with which the hosts start.
//
// If Restore fails or is killed half-way, Open refuses the directory. Call Restore again, and empty
// the directory first if it asks for that. The new cluster is at the highest feature level that the
// calling program knows.
//
// kvctl restores the Copies, Spread and SplitFloor of an archive or of kv.BackupDir, with at most
// one replica for each peer. A single replica stays single only if the hosts ask for that too.
// After `kvctl backup`, the hosts' options decide.
//
// To restore one group while the hosts run, take these steps in place of Restore:
//
//  1. Call [Host.Pause] on any host, so that the hosts do not undo your steps.
//  2. On one replica of the group, call Detach and then [kv.Restore]. It needs space for both the
//     old and the new data.
//  3. On the primary, call ReleaseSlots with the Slots of the result. On the restored node, call
//     AssignSlots with these slots and [kv.Adopt]. Without Adopt, the slots start empty.
//  4. Call Reset on the old group's other replicas, and five seconds later on its primary.
//  5. Call [Host.Resume]. Writes succeed once a second host has copied the data.
func Restore(ctx context.Context, o Options, groups ...GroupBackup) error {
	cfg, err := newConfig(o)
	if err != nil {
		return err
	}
	if !cfg.isPeer {
		return invalid("%q is no peer; start it with an empty directory", cfg.ID)
	}
	tcp := transport.TCPOptions{
		NodeID: cluster.NodeID(cfg.ID), ClusterID: cfg.Cluster, Advertise: cfg.Advertise,
	}
	// The address goes into the voter's log.
	if err := tcp.Validate(); err != nil && cfg.Transport == nil && !cfg.alone {
		return invalid("%w", err)
	}
	cfg.Dir = filepath.Join(o.Dir, restoringDir)
	if err := beginRestore(o.Dir); err != nil {
		return err
	}
	var fill func(*Host) error
	if cfg.peers[0].ID == cfg.ID {
		fill = func(h *Host) error {
			err := h.restoreGroups(ctx, groups)
			if err == nil && o.Copies > 0 {
				_, err = h.coord.Propose(ctx, cluster.SetPlacement{New: cfg.placement()})
			}
			return err
		}
	}
	if err := cfg.runAlone(ctx, fill); err != nil {
		return errors.Join(err, emptyStaging(cfg.Dir))
	}
	return diskError(moveUp(cfg.Dir))
}

// beginRestore leaves an empty restoringDir in dir, which must hold nothing else.
func beginRestore(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return diskError(err)
	}
	for _, f := range files {
		if name := f.Name(); name != restoringDir && name != "lost+found" {
			return invalid("%s holds %q, and a restore overwrites nothing; "+
				"stop the host, and move the directory away", dir, name)
		}
	}
	staging := filepath.Join(dir, restoringDir)
	if err := disk.MkdirAll(disk.OS{}, staging); err != nil {
		return diskError(err)
	}
	return emptyStaging(staging)
}

// emptyStaging removes what a restore has written. It removes nothing while the voter or a store
// still runs there, because another restore is at work, or because Close has given up on the disk.
func emptyStaging(dir string) error {
	_, err := consensus.Inspect(filepath.Join(dir, voterDir))
	if errors.Is(err, consensus.ErrLocked) {
		return voterError(err)
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if err := datadir.CheckUnused(filepath.Join(dir, f.Name())); err != nil {
			return err
		}
	}
	for _, f := range files {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, f.Name())))
	}
	return diskError(err)
}

// moveUp moves the content of a directory to the one above, and then removes it. Renaming the whole
// would not do, because a host's directory is often a mount point.
func moveUp(dir string) error {
	above := filepath.Dir(dir)
	files, err := os.ReadDir(dir)
	for _, f := range files {
		err = errors.Join(err,
			os.Rename(filepath.Join(dir, f.Name()), filepath.Join(above, f.Name())))
	}
	if err = errors.Join(err, disk.OS{}.Sync(above)); err != nil {
		return err
	}
	return errors.Join(os.Remove(dir), disk.OS{}.Sync(above))
}

// unreachable returns a transport that has a host's address, and that nobody can reach.
func (o owner) unreachable() (transport.Transport, error) {
	return transport.NewNetwork().Listen(transport.MemoryOptions{
		NodeID: cluster.NodeID(o.ID), ClusterID: o.Cluster, Addr: o.Addr,
	})
}

// runAlone runs the host as a cluster of its own, without a planner, and lets fill give it groups.
// Without fill, it only prepares a peer that waits for that cluster.
func (c settings) runAlone(ctx context.Context, fill func(*Host) error) (err error) {
	c.Node.MinInSync = 0
	c.Node.SyncBytesPerSecond = 0
	c.followsPeers = false
	c.Copies = 1 // no other copy could replace a damaged store
	h := &Host{cfg: c, nodes: map[int]*kv.Node{}}
	h.shared.Budget = config.NewBudget(0)
	if h.transport, err = c.owner().unreachable(); err != nil {
		return err
	}
	h.ownsTransport = true
	h.mux = mux.New(h.transport, cluster.NodeID(c.ID))
	defer func() { err = errors.Join(err, h.closeTransport()) }()
	h.coord, err = consensus.Open(ctx, consensus.Options{
		ID: c.ID, Dir: filepath.Join(c.Dir, voterDir), Transport: h.transport, Logger: c.Logger,
		Peers: []consensus.Peer{{ID: c.ID, Addr: c.Advertise}}, NeverFound: fill == nil,
		ManualFailover: true, // fill closes primaries
	})
	if err != nil {
		return voterError(err)
	}
	if fill != nil {
		if err = h.awaitLevel(ctx); err == nil {
			err = fill(h)
		}
	}
	if err == nil {
		err = c.claimDirAs(formatAt(h.coord.View().Level), c.noted)
	}
	return errors.Join(err, inParallel(h.Nodes(), (*kv.Node).Close), h.coord.Close())
}

// bootstrapTimeout bounds the steps of a single voter, which wait only for its disk.
const bootstrapTimeout = 2 * time.Minute

func (h *Host) awaitLevel(ctx context.Context) error {
	bootstrap, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	for h.coord.View().Level < cluster.MaxLevel {
		if !sleep(bootstrap, readyPoll) {
			return errors.Join(bootstrap.Err(), h.coord.Explain())
		}
	}
	return nil
}

func (h *Host) restoreGroups(ctx context.Context, groups []GroupBackup) error {
	var last kv.RestoreResult
	for i, g := range groups {
		n, result, err := h.restoreNode(ctx, i+1, g.Files)
		switch twice := result.Slots.Minus(h.coord.View().Unowned()); {
		case err != nil:
		case i > 0 && result.Cluster != last.Cluster:
			err = fmt.Errorf("%w: the files are of two clusters, %q and %q",
				kv.ErrBadBackup, last.Cluster, result.Cluster)
		case !twice.IsEmpty():
			err = fmt.Errorf("%w: another group holds slots %s too", kv.ErrBadBackup, twice)
		default:
			_, err = n.AssignSlots(ctx, result.Slots, kv.Adopt(), kv.GroupName(g.Name))
		}
		isCopy := result.Cluster != h.cfg.Cluster
		if err == nil && isCopy && result.Slots.Has(cluster.KeySlot([]byte(rawqueue.AllPaused))) {
			err = rawqueue.PauseAll(ctx, n)
		}
		if err == nil {
			err = n.Close() // so that the memory does not grow with the number of groups
		}
		if err != nil {
			return fmt.Errorf("group %d of %d: %w", i+1, len(groups), err)
		}
		last = result
	}
	if lacking := h.coord.View().Unowned(); !lacking.IsEmpty() {
		return fmt.Errorf("%w: no file holds slots %s", kv.ErrBadBackup, lacking)
	}
	return nil
}

// restoreNode opens the node with that number, and restores the files into it.
func (h *Host) restoreNode(
	ctx context.Context, number int, files []io.Reader,
) (n *kv.Node, result kv.RestoreResult, err error) {
	if len(files) == 0 {
		return nil, result, invalid("it has no file")
	}
	if n, err = h.openNode(ctx, number); err != nil {
		return nil, result, err
	}
	var later []kv.RestoreOption
	for _, f := range files[1:] {
		later = append(later, kv.Incremental(f))
	}
	result, err = kv.Restore(ctx, n, files[0], later...)
	return n, result, err
}
