package replica

import "github.com/hessonite/kv/cluster"

// EventKind tells what happened.
type EventKind uint8

const (
	// Opened: the store is open, an interrupted install has been completed, and the view is known.
	Opened EventKind = iota
	// Deadline: what the state (and phase) waits for did not happen in time. For and ForPhase name
	// the state and phase that set the deadline.
	Deadline

	// Events from the comparison of view and state. They carry Group, Epoch and View. For Follow
	// and Lead, View is the version of the view that made the node a replica or primary
	// (cluster.Member.Since). For the others it is the version of the current view.

	// Follow: the view lists this node as a replica. HasBase tells whether the node's data is a
	// base of that group's history.
	Follow
	// Lead: the view names this node as primary.
	Lead
	// Unlisted: the view lists this node in no group.
	Unlisted
	// Sealed: a failover has begun. Epoch is the epoch that it will open. The node accepts nothing
	// of an older one from here on.
	Sealed
	// HandOverBegun: a hand-over from this node to another one has begun.
	HandOverBegun
	// HandOverCancelled: the coordinator has decided to cancel that hand-over.
	HandOverCancelled

	// Events from the lease keeper. They carry the Group and Epoch for which the lease is.

	// LeaseGranted: this node may serve as primary of the epoch.
	LeaseGranted
	// LeaseLost: this node may no longer serve as primary.
	LeaseLost

	// Events from the attempt. They carry Attempt.

	// LinkUp: the primary accepted the link.
	LinkUp
	// AnsweredStaged: the primary answered the offer, and will stream at least one shard.
	AnsweredStaged
	// AnsweredLog: the primary answered the offer, and will send only the log, which is applied in
	// place.
	AnsweredLog
	// Received: every shard is complete in the staging store.
	Received
	// Refetch: the primary's log no longer reaches back to where the replay would continue. Another
	// delta follows.
	Refetch
	// CaughtUp: the staging store is one consistent prefix, and has caught up with the primary.
	CaughtUp
	// InStep: the base has caught up with the primary by the log, in place.
	InStep
	// Installed: the switch to the new base is durable.
	Installed
	// Behind: a node that had caught up has fallen too far behind for the log.
	Behind
	// AttemptFailed: the attempt ended with an error. It was refused, the data was corrupt, there
	// was no space, or the install failed.
	AttemptFailed
	// LinkLost: the link to the primary broke or went silent.
	LinkLost
	// PatienceOver: a joining node has made no progress for its SyncPatience.
	PatienceOver

	// Events from the operator and from the node itself.

	// Detach: stop following (or leading), and keep the data. View is the version of the view that
	// the node gives up on.
	Detach
	// StorageFault: the storage engine failed.
	StorageFault
	// Reset: drop the data and the group membership. View is the version of the view that the node
	// gives up on.
	Reset
	// Close: the node closes.
	Close
	// Reopened: the storage engine of a failed node was closed and opened again.
	Reopened

	numEvents
)

// Event is something that happened, with the facts that are needed to judge it. Fields that a kind
// does not use are zero.
type Event struct {
	Kind     EventKind
	Attempt  Attempt
	Group    cluster.GroupID
	Epoch    cluster.Epoch
	View     uint64
	HasBase  bool
	For      State
	ForPhase Phase
}
