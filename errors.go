package kv

import (
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/watch"
	"github.com/hessonite/kv/internal/storage"
)

// Errors of reads and writes. Match them with errors.Is.
//
// An operation that failed has not happened, unless the error also matches [ErrUnconfirmed]. That
// holds for a context's error too. [Retryable] tells whether to try again, and
// [github.com/hessonite/kv/kvhttp.StatusCode] gives the HTTP status. A normal failover needs no
// retry loop, because requests wait for the new primary.
//
// A call that works in steps, such as Load or DeleteAll of a table, keeps the steps before its
// error. Repeat the call to finish it.
//
// The errors are the same whether this node served the request or forwarded it. Only the cause of
// an ErrStorage is not forwarded.
var (
	// ErrNotFound means that the key or record does not exist. Do not retry.
	ErrNotFound = kverr.ErrNotFound
	// ErrConflict means that a condition or guard was not met, or that a transaction conflicts with
	// concurrent writes.
	//
	// A *ConflictError has the key and its current version: read the key, and decide again. After
	// Begin it may name no key: begin a new transaction. Without that type, a transaction was too
	// slow for keys that others keep writing, or one of Begin has met a write or a failover.
	// Shorten it, or use Snapshot if it only reads.
	//
	// From Failover and HandOver it means that another node has become the primary, or that the
	// hand-over was cancelled. Do not repeat such a failover.
	ErrConflict = kverr.ErrConflict
	// ErrNotInteger means that Add found something other than a decimal int64. Do not retry.
	ErrNotInteger = kverr.ErrNotInteger
	// ErrOverflow means that the sum of an Add does not fit into an int64. Do not retry.
	ErrOverflow = kverr.ErrOverflow
	// ErrCrossGroup means that the keys of a batch belong to several groups. Use Transact, or give
	// the keys one {tag}.
	ErrCrossGroup = kverr.ErrCrossGroup
	// ErrNoOwner means that no primary is available for the key. For all of Options.Patience, its
	// group had no reachable primary, or an undecided transaction blocked the key (see
	// Status.Transactions). It comes at once if the key's slot has no group, or if the host may be
	// in the wrong cluster. The message names the cause, and errors.As may find a *MovedError.
	// Retry.
	ErrNoOwner = kverr.ErrNoOwner
	// ErrTimeUnknown means that the request needs the cluster's time, which was unknown for all of
	// Options.Patience. The message and Status.Clock say why. Retry. It also matches ErrNoOwner.
	ErrTimeUnknown = kverr.ErrTimeUnknown
	// ErrRecovering means that the node is a replica whose data is not fresh enough. Retry, or read
	// from the primary. From a write with ExpireAt, it means that the time may come from Node.Now
	// while the cluster's time was unknown. Derive the expiry again.
	ErrRecovering = kverr.ErrRecovering
	// ErrFenced means that the primary has no lease at the moment: it cannot reach the voters, or
	// its role is changing. Retry.
	ErrFenced = kverr.ErrFenced
	// ErrNoQuorum means that a majority of the voters did not answer. If ErrUnconfirmed matches
	// too, the command may still be decided. If not, as HandOver may report, it is known that the
	// command was not decided.
	ErrNoQuorum = kverr.ErrNoQuorum
	// ErrBusy means that another admin command runs on this node, or that the coordinator has not
	// decided an earlier one yet, such as a Detach. From Snapshot it means that the groups could
	// not all be paused at one moment. With ErrNoOwner it means that too many requests wait for
	// transactions. Retry later.
	ErrBusy = kverr.ErrBusy
	// ErrNotEnoughReplicas means that fewer replicas are in sync than Options.MinInSync requires.
	// Retry, unless ErrUnconfirmed matches too.
	ErrNotEnoughReplicas = kverr.ErrNotEnoughReplicas
	// ErrTooLarge means that a key, value, batch, transaction or query is above the limits. Do not
	// retry. A query of a table may hold 64 MiB of IDs and sort keys, so narrow it by a longer
	// prefix or by bounds. In place of a transaction that only reads, use Snapshot.
	ErrTooLarge = kverr.ErrTooLarge
	// ErrEmptyKey means that the key is empty. A key has at least one byte. Do not retry.
	ErrEmptyKey = kverr.ErrEmptyKey
	// ErrVersionGone means that a Version is not in this node's history: a failover has dropped it,
	// it belongs to another group, or it is from before a restore. Do not retry with that version.
	//
	// From a Snapshot it means that the snapshot has ended, because a group has changed its primary
	// or its slots, or Options.SnapshotBytes ran out. Take a new one. From an incremental Backup it
	// means that deletions since that version are forgotten. Make a full one. Together with
	// ErrUnconfirmed it means that the outcome of a write can no longer be learned. Do not repeat
	// that write.
	ErrVersionGone = kverr.ErrVersionGone
	// ErrClosed means that the node was closed. Another node can serve the request.
	ErrClosed = kverr.ErrClosed
	// ErrBadBackup means that the input of Restore is no backup, is damaged, or does not continue
	// the one before it. errors.As may find a *checkpoint.FileError with the place. Nothing was
	// changed.
	ErrBadBackup = kverr.ErrBadBackup
	// ErrInvalid means that an argument or option is wrong, that a feature needs a finished
	// upgrade, or that a command is not possible in the node's state. The message says which. For a
	// command, errors.As finds an *OpError whose Hint says what to do first. Do not retry as it is.
	ErrInvalid = kverr.ErrInvalid
)

// ErrUnconfirmed means that the outcome is unknown: the operation may have happened, or may still
// happen. The usual causes are a deadline that has passed, and an outage that lasts longer than
// Options.Patience. A failover alone rarely causes it. The error also matches its cause, such as
// the context's error. How to retry safely depends on the write:
//
//   - Make a transaction idempotent: let its function look for a key of the request, and set it.
//   - Repeat a write with [Once] with the same ID and arguments, within five minutes of drawing the
//     ID.
//   - Repeat a write with a condition, such as [IfVersion], until you get nil or [ErrConflict].
//     After any other error, the first attempt may still have happened. With [IfAbsent], the write
//     can happen twice if the key is deleted or expires between the attempts.
//   - Repeat any other write only if applying it twice does no harm.
//
// ErrConflict on a retry may come from your own earlier attempt. To find out, pass [WriteVersion]
// to each attempt, and save the version after ErrUnconfirmed unless it is zero. If
// ConflictError.Current equals a saved version, that attempt was applied.
//
// A [Linearizable] read can prove that the write has happened, but not that it never will, because
// the request may still be on its way. After an admin command, check the status. You may repeat the
// command.
var ErrUnconfirmed = kverr.ErrUnconfirmed

// ErrOverloaded means that the store sheds load: more requests arrive than it can serve, and this
// one was refused and has not happened. The message says what is behind. It also matches [ErrBusy].
//
// Give each call a deadline, and tell your own client to come back later. Retry with exponential
// backoff. In bulk work, keep only a few calls under way. Index builds, DeleteAll, DeletePrefix,
// imports, rewinds and job workers back off by themselves.
//
// A write first waits for its turn: for between half and seven eighths of its time, or for
// Options.Patience if it has no deadline. With a deadline, a transaction across groups waits a
// third as long. A burst on an idle store may take three quarters of its time. A read from another
// host waits likewise if its answer has over 4 KiB, and the link from that host is behind.
//
// Leases of locks and jobs, commits, and writes of different sizes each have their own queue, so
// bulk work does not starve the others. Within a queue, the partition or {tag} with the most
// waiters is refused first. So one tenant's flood leaves room for the other tenants, unless its
// keys are spread over many slots.
var ErrOverloaded = kverr.ErrOverloaded

// ErrFull means that Options.MaxMemory is used up and nothing can be evicted, or that the disk has
// less than 512 MiB free. Delete something, free space, or raise the limit.
//
// As long as 256 MiB are free, three kinds of writes still pass: deletions, writes with [Reserved],
// and a CompareAndSet that changes only the expiry of a value of up to 4 KiB, so that locks stay
// held.
var ErrFull = kverr.ErrFull

// Errors of a node's storage. The five after ErrStorage always come with it. A node reports those
// of its own directory only, and never forwards them. Only after ErrDisk may [Open] have changed
// the directory.
var (
	// ErrStorage means that the node's storage failed, and another replica takes over. The node is
	// then Failed, until it is Reset or opened again. A write has not happened, unless
	// ErrUnconfirmed matches too. A failed Reset or Restore may be half done.
	ErrStorage = kverr.ErrStorage
	// ErrLocked means that another process has Options.Dir open. Stop that process, or name another
	// directory. This process may still have it open itself, after a Close or Open that failed on a
	// full disk. Free space then.
	ErrLocked = storage.ErrLocked
	// ErrForeign means that Options.Dir holds unrelated files, or the data of another node, another
	// cluster or a newer release, or that it is inside another node's directory. Name the right
	// directory.
	ErrForeign = storage.ErrForeign
	// ErrEncryptionKey means that Options.Dir is encrypted, and that its key is neither
	// Options.EncryptionKey nor one of OldEncryptionKeys. The message has the ID of the right key.
	ErrEncryptionKey = storage.ErrKey
	// ErrDamaged means that a file in Options.Dir is missing, truncated or fails its checksum.
	// Package kvhost then fetches the data from another replica. If the error names a key of the
	// only copy, set or delete that key. Otherwise restore a backup into an empty directory, open
	// an empty one and let the node follow the primary, or run kvctl repair.
	ErrDamaged = storage.ErrDamaged
	// ErrDisk means that the disk is full, read-only or broken, or that the process lacks
	// permission or file descriptors. Repair that. Package kvhost then reopens its nodes; others
	// must be opened again.
	ErrDisk = storage.ErrDisk
)

// Retryable reports whether a call that has failed with err is worth another attempt, unchanged and
// after a pause: it has not happened, and the cause usually passes by itself, as a failover does.
//
// It is false for [ErrUnconfirmed], because the call may have happened. A read, or a write with
// [Once] or [IfVersion], may be repeated all the same. It is also false if only the context has
// ended.
//
// In a retry loop, also check the context. A request whose context ends while it waits for a
// primary usually fails with [ErrNoOwner] or [ErrFenced], and those are retryable. A request that
// waits for a locked key gets context.DeadlineExceeded shortly before its deadline, so that its
// outcome is certain.
func Retryable(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	if is(ErrUnconfirmed) || is(ErrClosed) || is(ErrInvalid) {
		return false
	}
	if op, ok := errors.AsType[*OpError](err); ok && op.Heals {
		return true
	}
	return is(ErrNoOwner) || is(ErrRecovering) || is(ErrFenced) || is(ErrNoQuorum) || is(ErrBusy) ||
		is(ErrNotEnoughReplicas)
}

// The types below have the same fields as those of package node, which defines their texts and what
// they match. The conversions between them compile only while the fields are the same. They are not
// aliases, because users could not look up the types of an internal package.

// MovedError says which node serves a slot that this node does not serve. It is the answer to a
// request with LocalOnly. If no node serves the slot, NodeID is "" and the error matches
// ErrNoOwner. Otherwise it does not match ErrNoOwner.
type MovedError struct {
	Slot   cluster.Slot
	NodeID cluster.NodeID
	Addr   string
}

func (e *MovedError) Error() string { return (*kverr.MovedError)(e).Error() }

// Is makes a MovedError match ErrNoOwner if no node serves the slot.
func (e *MovedError) Is(target error) bool { return (*kverr.MovedError)(e).Is(target) }

// ConflictError reports what a key held when a condition on it was not met. It matches ErrConflict.
type ConflictError struct {
	Key     []byte
	Current Version // zero: the key did not exist
}

func (e *ConflictError) Error() string { return (*kverr.ConflictError)(e).Error() }

// Is makes a ConflictError match ErrConflict.
func (e *ConflictError) Is(target error) bool { return (*kverr.ConflictError)(e).Is(target) }

// OpError is the error of a failed admin command, such as Failover, Backup or Restore. It says what
// was tried with which node, why it failed, and what to do about it. It also says whether the cause
// is known to go away by itself.
type OpError struct {
	Op    string
	Peer  cluster.NodeID // "" if no other node was involved
	Err   error          // the cause
	Hint  string         // what to do; "" if there is nothing to add
	Heals bool           // the cause goes away by itself; false: it does not, or that is not known
}

func (e *OpError) Error() string { return (*kverr.OpError)(e).Error() }

// Unwrap returns the cause.
func (e *OpError) Unwrap() error { return e.Err }

// failed is exported for the error of a request. It adds why no node has served it.
func (n *Node) failed(err error) error {
	if err == nil || err == ErrNotFound { //nolint:errorlint // the most common error costs nothing
		return err
	}
	return exported(n.n.Explained(err))
}

// exported converts the error types of the inner packages to those of this package.
func exported(err error) error {
	if err == nil || err == ErrNotFound { //nolint:errorlint // the most common error costs nothing
		return err
	}
	var moved *kverr.MovedError
	var conflict *kverr.ConflictError
	var op *kverr.OpError
	var gap *watch.GapError
	switch {
	case errors.As(err, &op): // first: it may be about one of the others
		e := OpError(*op)
		e.Err = exported(op.Err)
		return wrapped(err, op, &e)
	case errors.As(err, &moved):
		e := MovedError(*moved)
		return wrapped(err, moved, &e)
	case errors.As(err, &conflict):
		e := ConflictError(*conflict)
		return wrapped(err, conflict, &e)
	case errors.As(err, &gap):
		return wrapped(err, gap, &GapError{Why: gap.Why, Resume: position(gap.Resume)})
	}
	return err
}

// wrapped returns to if err is from itself. Otherwise it returns an error with err's text that
// matches what either of the two matches.
func wrapped(err, from, to error) error {
	if err == from { //nolint:errorlint // not what it wraps
		return to
	}
	return &doubleError{err: err, typed: to}
}

type doubleError struct{ err, typed error }

func (e *doubleError) Error() string   { return e.err.Error() }
func (e *doubleError) Unwrap() []error { return []error{e.typed, e.err} }
