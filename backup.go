package kv

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
)

// BackupDir backs up the whole cluster into a new directory, which `kvctl verify` and
// `kvctl restore` accept. It works on any node, and on a standalone one. All groups are of one
// moment, as with BackupCluster. If a primary stops meanwhile, it tries again, twice at most.
//
// The directory appears only when it is complete, checked and flushed. If it exists, the error
// matches fs.ErrExist. The directory above it must exist.
//
// Its files are not encrypted. So if a host encrypts its data, BackupDir fails with ErrInvalid
// unless it gets [Unencrypted]. With [BuildOn] it only logs a warning, because that series of
// backups may be the only one. For encrypted backups, use package kvarchive or `kvctl backup`.
func BackupDir(ctx context.Context, n *Node, dir string, opts ...BackupOption) (err error) {
	var c backupConfig
	for _, o := range opts {
		o.applyBackup(&c)
	}
	var earlier backupset.Set
	if c.earlierDir != nil {
		if earlier, err = backupset.Read(ctx, *c.earlierDir); err == nil && earlier.Key != "" {
			err = fmt.Errorf("%w: %w", ErrInvalid, backupset.ErrPlain)
		}
		if err != nil {
			return fmt.Errorf("kv: the backup to build on: %w", err)
		}
	}
	if err := c.checkReadable(ctx, n); err != nil {
		return err
	}
	fill := func(d *backupset.Draft) error {
		d.Cut, d.Placement = true, n.View().Placement
		_, err := n.BackupCluster(ctx, d.Since(), func(id cluster.GroupID) (io.WriteCloser, error) {
			return d.Create(id, n.View().Groups[id].Name)
		})
		return err
	}
	for range 3 {
		_, err = backupset.Write(ctx, disk.OS{}, dir, earlier, fill)
		if !errors.Is(err, ErrVersionGone) && !errors.Is(err, ErrRecovering) {
			break
		}
	}
	return err
}

// BackupOption changes one BackupDir.
type BackupOption interface{ applyBackup(*backupConfig) }

type backupConfig struct {
	earlierDir  *string
	unencrypted bool
}

type backupOption func(*backupConfig)

func (o backupOption) applyBackup(c *backupConfig) { o(c) }

// checkReadable refuses a new series of backups that would show what the hosts encrypt.
func (c backupConfig) checkReadable(ctx context.Context, n *Node) error {
	if c.unencrypted {
		return nil
	}
	found, err := n.n.Survey(ctx)
	if err != nil {
		return exported(err)
	}
	const advice = "the hosts encrypt their data, and anybody can read the files of BackupDir; " +
		"use package kvarchive with a Cipher, or pass kv.Unencrypted"
	switch encrypts, err := found.Encrypts(); {
	case err != nil && c.earlierDir == nil:
		return exported(err)
	case encrypts && c.earlierDir == nil:
		return fmt.Errorf("%w: %s", ErrInvalid, advice)
	case encrypts:
		n.n.Logger().Warn(advice)
	}
	return nil
}

// Unencrypted lets BackupDir write its readable files although the hosts encrypt their data.
func Unencrypted() BackupOption {
	return backupOption(func(c *backupConfig) { c.unencrypted = true })
}

// BuildOn makes BackupDir fetch only what has changed since the backup in dir, where that is
// possible. It checks the files of dir, and links or copies them. So any backup can be deleted at
// any time.
func BuildOn(dir string) BackupOption {
	return backupOption(func(c *backupConfig) { c.earlierDir = &dir })
}

// BackupCluster writes a file for each group that has slots, all as they were at one moment of the
// call. So they hold every write that was acknowledged before the call, and each transaction wholly
// or not at all. It works on any node. Writers wait for about two round trips at the start, as for
// Snapshot. For files on a disk, BackupDir is simpler.
//
// It returns the version of each file. If since has a version of a group, that group's file is
// incremental. If that version is gone, the file is full. checkpoint.Verify tells which it is, and
// the group's slots. Once create is called for a group, View has the group and its name.
//
// It calls create in the order of the slots, and closes each writer before it creates the next.
// After a failure it calls CloseWithError instead, if the writer has that method, as a pipe does.
// The files are a backup only if BackupCluster returns nil.
//
// Each primary keeps overwritten entries until its file is written. So the backup ends with
// context.DeadlineExceeded if one call of create, Write or Close takes two minutes. It fails with
// ErrBusy if it finds no moment at which all groups hold their writes, and with ErrVersionGone or
// ErrRecovering if a primary stops, or has its data replaced, before its file is written. Try again
// then. A hand-over does not end the backup, because the former primary still writes its file.
func (n *Node) BackupCluster(
	ctx context.Context, since map[cluster.GroupID]Version,
	create func(cluster.GroupID) (io.WriteCloser, error),
) (map[cluster.GroupID]Version, error) {
	versions, err := n.n.Backups.BackupCluster(ctx, since, create)
	return versions, n.failed(err)
}

// Backup writes the group that this node belongs to, with all its slots, to w. The entries are one
// consistent prefix of the group's history. Writes go on meanwhile. Backup works on the primary,
// and on a replica that is in sync. It writes a checkpoint file, which checkpoint.Verify checks and
// Restore reads.
//
// If since is zero, the backup is full. If since is the version that an earlier Backup returned, on
// this or another member of the group, the backup is incremental: it holds what was set and deleted
// since then. Backup fails with ErrVersionGone if that is not possible any more: deletions since
// that version are forgotten (Options.TombstoneBytes), a failover has dropped the version, or it is
// of another group. Make a full backup then. Keys that were born after that version hardly count,
// if this node has made the backups since a full one without a restart.
//
// After a split, a backup has nothing of the other part. Both parts can continue a backup from
// before the split, until they drop the other's shards. From then on that is ErrVersionGone.
//
// A backup holds every write that was acknowledged before the call, unless that had AckLocal and a
// failover has dropped it. A replica asks its primary to make sure. If none answers, Backup fails
// with ErrRecovering after some seconds. BackupStale saves the copy of such a replica.
//
// A backup holds nothing that an automatic or unforced failover could drop. Before Backup writes
// the end of the file, every member in sync has what is in it. So Backup may wait for a slow
// replica, for some seconds at most. After an error, what w received has no end, and nothing
// accepts it as a backup. Try again after ErrRecovering and ErrFenced.
//
// Backup delays writers and readers by some microseconds. In memory, the node keeps entries that
// are overwritten during the backup until their shard is written. With a slow w and many writes,
// that may take as much memory again as the node holds. Options.SyncBytesPerSecond limits the rate.
//
// On the node of a kvhost.Host, Backup writes the whole cluster, even if the node holds no copy. If
// the cluster has several groups, it fails with ErrCrossGroup: use BackupDir or BackupCluster.
//
// When ctx ends, Backup returns after the call of w.Write that is under way. It neither syncs nor
// closes w. Several backups may run at a time.
func (n *Node) Backup(ctx context.Context, w io.Writer, since Version) (Version, error) {
	v, err := n.n.Backups.Backup(ctx, w, since)
	return v, n.failed(err)
}

// BackupGroup is Backup for any group of the view, through any node. A node that is not in sync
// with the group gets the file from the primary.
//
// The files of several calls are of different moments, so they may hold half a transaction. To save
// all groups, use BackupDir or BackupCluster.
func (n *Node) BackupGroup(
	ctx context.Context, w io.Writer, group cluster.GroupID, since Version,
) (Version, error) {
	v, err := n.n.Backups.BackupGroup(ctx, w, group, since, false)
	return v, n.failed(err)
}

// BackupStale is Node.BackupGroup, but also accepts the copy of a replica that has lost its
// primary. Use it to save what may be the last copy. The file may lack writes of any age, because
// the group may have gone on without this replica. If the node's host serves nothing because it
// doubts its cluster, the file may also hold last writes that were never acknowledged.
func BackupStale(
	ctx context.Context, n *Node, w io.Writer, group cluster.GroupID, since Version,
) (Version, error) {
	v, err := n.n.Backups.BackupGroup(ctx, w, group, since, true)
	return v, n.failed(err)
}

// RestoreOption changes one Restore.
type RestoreOption interface{ applyRestore(*restoreConfig) }

type restoreConfig struct{ files []io.Reader }

type incremental struct{ r io.Reader }

func (i incremental) applyRestore(c *restoreConfig) { c.files = append(c.files, i.r) }

// Incremental adds an incremental backup on top of the others. Pass them in the order in which they
// were made. Each must be since the version of the one before it, or since an earlier version.
func Incremental(r io.Reader) RestoreOption { return incremental{r} }

// RestoreResult says what was restored.
type RestoreResult struct {
	Version Version         // of the data, in the history of the group that was backed up
	Slots   cluster.SlotSet // that the group held then
	Entries int64           // that the node holds now
	Bytes   int64           // of the records that were read
	Cluster string          // that was backed up; "" if its transport had no cluster ID
}

// Restore replaces everything that a node holds by the content of a full backup, and of the
// incremental backups that are given as options. It reads every file to its end.
//
// The node must be standalone or Unassigned. If it is not, the error says how to get there.
//
// A standalone node continues to serve until the last file has proved good. Then it answers nothing
// for a moment (ErrFenced, ErrNoOwner), and serves what was restored. Nobody reads old data after
// new data. A node of a cluster stays Unassigned. AssignSlots with RestoreResult.Slots and Adopt
// makes it the primary of a new group, which replicas can follow.
//
// A restore happens as a whole or not at all. Restore fails with ErrBadBackup if a file is not a
// backup, is damaged or cut off, or is out of order. It fails with ErrFull if there is no space for
// the old and the new data beside each other. It also fails if a Reader does, if ctx ends, or if
// the node is closed. In all these cases nothing has changed. With evictable entries, old and new
// data together may exceed Options.MaxMemory, up to three times.
//
// An error that matches ErrUnconfirmed means that the coordinator does not answer. A node of a
// cluster has then kept what it held, but may still get another store ID. Try again.
//
// The restored data has a history of its own. For versions from before the restore, and for those
// of the group that was backed up, the node answers ErrVersionGone. Entries whose time has come in
// the meantime expire as usual.
//
// Options.SyncBytesPerSecond limits the rate. Restore checks ctx between blocks. Only the owner of
// r can interrupt a Read that is under way.
func Restore(ctx context.Context, n *Node, r io.Reader, opts ...RestoreOption) (RestoreResult, error) {
	c := &restoreConfig{files: []io.Reader{r}}
	for _, o := range opts {
		o.applyRestore(c)
	}
	res, err := n.n.Operator.Restore(ctx, c.files)
	return RestoreResult(res), exported(err)
}
