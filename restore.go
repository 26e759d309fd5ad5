package kv

import (
	"context"
	"io"

	"github.com/hessonite/kv/cluster"
)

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
