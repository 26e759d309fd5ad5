package kv

import (
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/watch"
	"github.com/hessonite/kv/internal/storage"
)

// Errors of this package. Match them with errors.Is.
//
// An operation that failed has not happened, and may be repeated as it is. The exceptions are
// errors that also match ErrUnconfirmed, and those whose comment says otherwise. Retryable tells
// whether that is worth a try.
//
// Reads and writes return the same errors whether this node served the request or forwarded it.
// Only the cause of an ErrStorage is not forwarded. docs/reference/errors.md describes each error in
// detail.
var (
	// ErrNotFound means that the key holds nothing. Do not retry.
	ErrNotFound = kverr.ErrNotFound
	// ErrConflict means that a condition was not met. errors.As finds a *ConflictError. Look at the
	// key and decide again. From Failover and HandOver it means that another node has become the
	// primary, or that the hand-over was cancelled. From Transact and ReadTransact it means that
	// the function is too slow for keys that others keep writing, or, with a *ConflictError, that a
	// guard was not met.
	ErrConflict = kverr.ErrConflict
	// ErrNotInteger means that Add found something other than a decimal int64. Do not retry.
	ErrNotInteger = kverr.ErrNotInteger
	// ErrOverflow means that the sum of an Add does not fit into an int64. Do not retry.
	ErrOverflow = kverr.ErrOverflow
	// ErrCrossGroup means that no single group holds all keys of a batch. Use Transact, or give
	// the keys one {tag}.
	ErrCrossGroup = kverr.ErrCrossGroup
	// ErrNoOwner means that no node can be asked for the slot now. The slot is not assigned, its
	// group has no primary, or the primary cannot be reached. errors.As may find a *MovedError.
	// Retry when the view has changed. It also ends the wait for a key that an undecided
	// transaction holds: see Status.Transactions.
	ErrNoOwner = kverr.ErrNoOwner
	// ErrTimeUnknown means that the request needs the cluster's time, and has waited for it in vain.
	// The message and Status.Clock say why. Retry. It also matches ErrNoOwner.
	ErrTimeUnknown = kverr.ErrTimeUnknown
	// ErrRecovering means that the node is a replica whose data is not fresh enough, or not yet.
	// Retry, or read from the primary.
	ErrRecovering = kverr.ErrRecovering
	// ErrFenced means that the primary has no lease at the moment. Retry.
	ErrFenced = kverr.ErrFenced
	// ErrNoQuorum means that the coordinator has no quorum, or did not answer. If ErrUnconfirmed
	// matches too, the command may still be decided. If not, as HandOver may report, it is known
	// that the command was not decided.
	ErrNoQuorum = kverr.ErrNoQuorum
	// ErrBusy means that another operator's command runs on this node, or that the coordinator has
	// not decided an earlier one yet, such as a Detach. Retry when that is done. From Snapshot it
	// means that the groups did not all hold their writes at one moment. With ErrNoOwner it means
	// that too many requests wait for transactions. Retry later.
	ErrBusy = kverr.ErrBusy
	// ErrOverloaded means that more requests arrive than the store can serve, and that this one was
	// turned away. The message says what is behind. Retry after a pause that grows, or drop the
	// work. It also matches ErrBusy.
	ErrOverloaded = kverr.ErrOverloaded
	// ErrNotEnoughReplicas means that fewer members are in sync than Options.MinInSync requires.
	// Nothing was applied, unless ErrUnconfirmed matches too.
	ErrNotEnoughReplicas = kverr.ErrNotEnoughReplicas
	// ErrUnconfirmed means that the operation may have happened, or may still happen. The error
	// also matches what prevented the confirmation, such as the context's error. Repeat a write
	// only with the same Once, or with a condition such as IfVersion. If a write with a condition
	// then fails with an error other than ErrConflict, the first one may have happened all the same.
	ErrUnconfirmed = kverr.ErrUnconfirmed
	// ErrTooLarge means that a key, value, batch or transaction is above the limits. Do not retry.
	ErrTooLarge = kverr.ErrTooLarge
	// ErrEmptyKey means that the key is empty. A key has at least one byte. Do not retry.
	ErrEmptyKey = kverr.ErrEmptyKey
	// ErrFull means that Options.MaxMemory is used up, or that the disk is nearly full. Deletions
	// still succeed, unless the disk has hardly any space at all. Delete something, free space, or
	// raise the limit.
	ErrFull = kverr.ErrFull
	// ErrStorage means that the node's storage failed. A running node is then Failed, until it is
	// Reset or opened again. Open returns no node. A write has not happened, unless ErrUnconfirmed
	// matches too. After a failed Reset or Restore it is not known how far it came.
	ErrStorage = kverr.ErrStorage
	// ErrLocked means that another process has Options.Dir open. Nothing was touched. Stop that
	// process, or name another directory. ErrLocked and the four errors below always come with
	// ErrStorage. A node reports them of its own directory only, and never forwards them.
	ErrLocked = storage.ErrLocked
	// ErrForeign means that Options.Dir holds something else, or the data of another node or
	// cluster, or of a newer release. Nothing was touched. Name the right directory.
	ErrForeign = storage.ErrForeign
	// ErrEncryptionKey means that Options.Dir is encrypted, and that its key is neither
	// Options.EncryptionKey nor one of OldEncryptionKeys. Nothing was touched. Give the right key.
	ErrEncryptionKey = storage.ErrKey
	// ErrDamaged means that a file in Options.Dir is missing, cut short or fails verification.
	// If the error names a key of the only copy, set or delete that key. Otherwise restore a backup
	// into an empty directory, or open an empty one and let the node follow the primary.
	ErrDamaged = storage.ErrDamaged
	// ErrDisk means that the disk is full, read-only or broken, or that the process may not write
	// there. Free space or repair the disk. Package kvhost then reopens its nodes; others must be
	// opened again.
	ErrDisk = storage.ErrDisk
	// ErrVersionGone means that a Version is not in the history that this node has. A failover has
	// dropped it, or it is of another group. From Backup it may also mean that deletions since that
	// version are forgotten. Do not retry with that version. Together with ErrUnconfirmed it
	// means that the outcome of a write can no longer be learned. Do not repeat that write. From a
	// read of a Snapshot it means that the snapshot has ended. Take a new one.
	ErrVersionGone = kverr.ErrVersionGone
	// ErrClosed means that the node was closed.
	ErrClosed = kverr.ErrClosed
	// ErrBadBackup means that the input of Restore is no backup, is damaged, or does not fit on top
	// of the one before it. errors.As may find a *checkpoint.FileError with the place. Nothing was
	// changed.
	ErrBadBackup = kverr.ErrBadBackup
	// ErrInvalid means that an argument or option can never be right, or that a command makes no
	// sense in the node's present state. For a command, errors.As finds an *OpError whose Hint says
	// what to do first. Do not retry as it is.
	ErrInvalid = kverr.ErrInvalid
)

// Retryable reports whether a call that has failed with err is worth another try, as it is and
// after a pause: it has not happened, and the cause usually passes by itself, as a failover does.
//
// It is false for ErrUnconfirmed, because the call may have happened. A read, or a write with Once
// or IfVersion, may be repeated all the same. It is also false if only the context has ended.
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
	Current Version // zero: the key held nothing
}

func (e *ConflictError) Error() string { return (*kverr.ConflictError)(e).Error() }

// Is makes a ConflictError match ErrConflict.
func (e *ConflictError) Is(target error) bool { return (*kverr.ConflictError)(e).Is(target) }

// OpError is the error of an operator's command that failed, backups and restores included. It says
// what was tried with which node, why it failed, and what to do about it. It also says whether the
// cause is known to go away by itself.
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
