package kverr

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
)

// Sentinel errors. Package kv exports them under the same names, and documents what they mean.
var (
	ErrNotFound          = errors.New("key not found")
	ErrConflict          = errors.New("condition not met")
	ErrCrossGroup        = errors.New("keys of more than one group")
	ErrNoOwner           = errors.New("nobody serves the slot")
	ErrRecovering        = errors.New("replica is recovering")
	ErrFenced            = errors.New("primary without a lease")
	ErrNoQuorum          = errors.New("coordinator has no quorum or did not answer")
	ErrBusy              = errors.New("another operation is under way")
	ErrNotEnoughReplicas = errors.New("not enough members in sync")
	ErrUnconfirmed       = errors.New("outcome unknown")
	ErrTooLarge          = errors.New("too large")
	ErrEmptyKey          = errors.New("empty key")
	ErrFull              = errors.New("out of space")
	ErrStorage           = errors.New("storage failed")
	ErrVersionGone       = errors.New("version is not in this history")
	ErrClosed            = errors.New("node is closed")
	ErrInvalid           = errors.New("invalid argument")
	ErrBadBackup         = errors.New("bad backup")
	ErrNotInteger        = errors.New("value is not an integer")
	ErrOverflow          = errors.New("sum does not fit into 64 bits")
)

// ErrTimeUnknown is a sentinel too. It also matches ErrNoOwner, and only that crosses the network:
// the sender of a write then waits and tries again, whatever its release.
var ErrTimeUnknown error = timeUnknown{}

type timeUnknown struct{}

func (timeUnknown) Error() string        { return "the cluster's time is unknown" }
func (timeUnknown) Is(target error) bool { return target == ErrNoOwner }

// ErrOverloaded is a sentinel too. It also matches ErrBusy: a release that does not know it sees
// only that in an answer, and so still takes it for an error that passes.
var ErrOverloaded error = overloaded{}

type overloaded struct{}

func (overloaded) Error() string        { return "the store is overloaded" }
func (overloaded) Is(target error) bool { return target == ErrBusy }

// Package kv has its own types MovedError, ConflictError and OpError with the same fields, and
// converts these to them. The types here define the texts, and what the errors match. Those of kv
// document what they mean.

// MovedError says which node serves a slot that this node does not serve.
type MovedError struct {
	Slot   cluster.Slot
	NodeID cluster.NodeID
	Addr   string
}

func (e *MovedError) Error() string {
	if e.NodeID == "" {
		return fmt.Sprintf("slot %d is served by nobody; assign it, or wait for a failover", e.Slot)
	}
	return fmt.Sprintf("slot %d is served by node %q at %s", e.Slot, e.NodeID, e.Addr)
}

// Is makes a MovedError match ErrNoOwner if no node is known.
func (e *MovedError) Is(target error) bool { return target == ErrNoOwner && e.NodeID == "" }

// ConflictError reports what a key held when a condition on it was not met.
type ConflictError struct {
	Key     []byte
	Current cluster.Version // zero: the key held nothing
}

func (e *ConflictError) Error() string {
	if len(e.Key) == 0 {
		return "the transaction has lost to another writer"
	} else if e.Current.IsZero() {
		return fmt.Sprintf("condition not met: key %q holds nothing", e.Key)
	}
	return fmt.Sprintf("condition not met: key %q is at version %v", e.Key, e.Current)
}

// Is makes a ConflictError match ErrConflict.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// OpError is the error of a failed operator command: what was tried with which node, why it failed,
// what to do, and whether the cause goes away by itself.
type OpError struct {
	Op    string
	Peer  cluster.NodeID
	Err   error
	Hint  string
	Heals bool
}

func (e *OpError) Error() string {
	s := e.Op
	if e.Peer != "" {
		s += fmt.Sprintf(" %q", e.Peer)
	}
	s += ": " + e.Err.Error()
	if e.Hint != "" {
		s += " (" + e.Hint + ")"
	}
	return s
}

func (e *OpError) Unwrap() error { return e.Err }

// AtKey returns an error of a kind that names the key, because a write may have many keys.
func AtKey(kind error, key []byte) error { return fmt.Errorf("%w: %q", kind, key) }

// Both returns an error that matches both the kind that callers look for, and its cause.
func Both(kind, cause error) error {
	if cause == nil {
		return kind
	}
	return fmt.Errorf("%w: %w", kind, cause)
}

// ErrHangs is the error of a request that was not sent because its peer hangs: the peer has earlier
// requests and does not answer them.
var ErrHangs = errors.New("its process does not answer")

// ErrOverdue marks the conflict of a transaction that was still reading when a plain write had
// waited long enough for its lock.
var ErrOverdue = errors.New("a write has waited too long for its lock")

// ErrNoPrimary marks the error of a request that did not reach a serving primary. Package forward
// waits for one and tries again.
var ErrNoPrimary = errors.New("no primary can be reached")

// Without returns err without the parts that match wrong, or nil if nothing is left.
func Without(err, wrong error) error {
	if !errors.Is(err, wrong) {
		return err
	}
	var left []error
	switch e := err.(type) { //nolint:errorlint // it is taken apart
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			if part = Without(part, wrong); part != nil {
				left = append(left, part)
			}
		}
	case interface{ Unwrap() error }:
		return Without(e.Unwrap(), wrong)
	}
	if len(left) == 0 {
		return nil
	}
	cause := left[0]
	for _, more := range left[1:] {
		cause = Both(cause, more)
	}
	return cause
}

// InOp wraps an error in an OpError, with a hint for the common causes. An error that contains
// one is returned as it is.
func InOp(op string, peer cluster.NodeID, err error) error {
	var oe *OpError
	if err == nil || errors.As(err, &oe) {
		return err
	}
	e := &OpError{Op: op, Peer: peer, Err: err}
	switch {
	case errors.Is(err, ErrNoQuorum):
		e.Hint, e.Heals = "wait until the coordinator has a quorum, then look at the view", true
	case errors.Is(err, ErrUnconfirmed):
		e.Hint = "it may have happened: look at the view before you try again"
	case errors.Is(err, ErrFenced):
		e.Hint, e.Heals = "wait for the lease, or ask who leads now", true
	}
	return e
}

// ClosedOr returns ErrClosed if ctx has ended because the node was closed, and nothing has
// happened. Otherwise it returns err.
func ClosedOr(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), ErrClosed) && !errors.Is(err, ErrUnconfirmed) {
		return ErrClosed
	}
	return err
}

// ErrLapsed is the error of a read at a primary whose lease is over. The primary may not know that
// yet, because its process or its machine was stopped. Another node may lead by now.
var ErrLapsed = fmt.Errorf("%w: it is over", ErrFenced)

// ErrLookAgain is the error of a read if this node's ownership of slots has changed during the
// read. The slots may have been lost, or lost and regained.
var ErrLookAgain = fmt.Errorf("%w: what it serves has changed", ErrFenced)
