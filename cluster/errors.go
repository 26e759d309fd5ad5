package cluster

import "errors"

// Errors of coordinators and of View.Apply. Match them with errors.Is. Each of them except
// ErrUnavailable means that nothing was changed.
var (
	// ErrInvalid means that the command or value is malformed. Do not retry.
	ErrInvalid = errors.New("invalid")
	// ErrStaleCommand means that the command was decided on a view that is no longer current. Read
	// the view and decide again.
	ErrStaleCommand = errors.New("decided on an older view")
	// ErrRefused means that the view does not allow the command. The text says why.
	ErrRefused = errors.New("refused by the view")
	// ErrUnknownNode means that the view does not know the node with that store.
	ErrUnknownNode = errors.New("unknown node")
	// ErrUnknownGroup means that the view does not know the group.
	ErrUnknownGroup = errors.New("unknown group")
	// ErrSlotOwned means that a slot which the command would assign already has an owner.
	ErrSlotOwned = errors.New("slot has an owner")
	// ErrAlive means that the node, or another process under its ID, still sends heartbeats or
	// holds a lease. Retry when it is gone.
	ErrAlive = errors.New("node is alive")
	// ErrFeatureLevel means that a program and its cluster do not fit in their feature levels, or that
	// a command asks for a level that not every node is known to support.
	ErrFeatureLevel = errors.New("feature level too low")
	// ErrUnavailable means that the coordinator could not decide in time, because it has no quorum
	// or no leader. The command may still be decided.
	ErrUnavailable = errors.New("coordinator unavailable")
	// ErrClosed means that the coordinator was closed.
	ErrClosed = errors.New("coordinator closed")
)
