package kv

import (
	"context"
	"io"

	"github.com/hessonite/kv/cluster"
)

// Backup writes the group that this node belongs to, with all its slots, to w. The entries are one
// consistent prefix of the group's history. Writes go on meanwhile. Backup works on the primary,
// and on a replica that is in sync. It writes a checkpoint file, which checkpoint.Verify checks and
// Restore reads.
//
// If since is zero, the backup is full. If since is the version that an earlier Backup returned, on
// this or another member of the group, the backup is incremental: it holds what was set and deleted
// since then. Backup fails with ErrVersionGone if that is not possible any more: deletions since
// that version are forgotten (Options.TombstoneBytes), a failover has dropped the version, or it is
// of another group. Make a full backup then.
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
// On the node of a kvhost.Host, from feature level 4 on, Backup writes the whole cluster, even if
// the node holds no copy. If the cluster has several groups, it fails with ErrCrossGroup: use
// BackupGroup.
//
// When ctx ends, Backup returns after the call of w.Write that is under way. It neither syncs nor
// closes w. Several backups may run at a time.
func (n *Node) Backup(ctx context.Context, w io.Writer, since Version) (Version, error) {
	v, err := n.n.Backups.Backup(ctx, w, since)
	return v, exported(err)
}

// BackupGroup is Backup for any group of the view, through any node. A node that is not in sync
// with the group gets the file from the primary, which needs feature level 4.
//
// The files of several groups are of different moments, and a group may split between them. They
// hold the whole cluster if their slots, which checkpoint.Verify reports, add up to all.
func (n *Node) BackupGroup(
	ctx context.Context, w io.Writer, group cluster.GroupID, since Version,
) (Version, error) {
	v, err := n.n.Backups.BackupGroup(ctx, w, group, since, false)
	return v, exported(err)
}

// BackupStale is Node.BackupGroup, but also accepts the copy of a replica that has lost its
// primary. Use it to save what may be the last copy. The file may lack writes of any age, because
// the group may have gone on without this replica.
func BackupStale(
	ctx context.Context, n *Node, w io.Writer, group cluster.GroupID, since Version,
) (Version, error) {
	v, err := n.n.Backups.BackupGroup(ctx, w, group, since, true)
	return v, exported(err)
}
