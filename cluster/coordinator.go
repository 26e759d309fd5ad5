package cluster

import (
	"context"
	"iter"
	"time"
)

// Coordinator puts commands in order and publishes the resulting views. All methods are safe for
// concurrent use.
type Coordinator interface {
	// Propose asks for a command to be decided. If the error is nil, the command was decided, and
	// the returned View is the one that it produced or a later one. If the error matches
	// ErrUnavailable or the context's error, the outcome is unknown: the command may still be
	// decided. Any other error means that the command was refused and nothing changed.
	Propose(ctx context.Context, c Command) (View, error)
	// View returns the latest view known here. It never goes back.
	View() View
	// Watch yields the current view first, and then later ones. A slow consumer misses some views,
	// but never the latest. The sequence ends when ctx ends or Close is called. Each caller has its
	// own.
	Watch(ctx context.Context) iter.Seq[View]
	// Close releases what the coordinator holds. It is idempotent.
	Close() error
}

// Keeper is the part of a Coordinator that knows which nodes are alive. It receives heartbeats and
// answers them with leases. A coordinator must implement it if its nodes are to own slots.
type Keeper interface {
	// Beat reports that a node is alive, and where its store ends if it has sealed itself.
	//
	// If WantLease is set, the answer can be a lease. The view must allow it: the sender, with its
	// store, is the group's primary at that epoch, and no transition is open. The holder counts the
	// lease from just before it called Beat. A zero Grant with a nil error means that the heartbeat
	// was heard, but no lease was granted.
	//
	// The error matches ErrAlive if another incarnation of the node is alive, ErrUnknownNode if the
	// view does not know the node with this incarnation and store, and ErrUnavailable if the
	// coordinator can promise nothing now.
	Beat(ctx context.Context, b Beat) (Grant, error)
	// Release ends the lease of a group. Its holder calls it. With the zero group, it reports that
	// the node is closing and sends no more heartbeats.
	//
	// Release ends only what was granted to heartbeats with a lower Seq, because heartbeats and
	// releases can overtake each other on the network.
	Release(ctx context.Context, b Beat) error
	// Lease returns how long a lease lasts. Holders renew it about three times in that time. While
	// a process is starved (Delays), or renewals are slow (Beat.Renewal), a Grant may be longer.
	Lease() time.Duration
}

// Beat is a heartbeat of a node.
type Beat struct {
	Node        MemberID
	Incarnation Incarnation
	// Group is the group whose lease is wanted, or to which Sealed refers. It is zero if there is
	// neither.
	Group     GroupID
	Epoch     Epoch
	WantLease bool
	// Unstretched promises that the sender counts on no lease beyond MaxUnstretched from now, and on
	// no answer to an earlier heartbeat. It lets the coordinator forget a longer lease.
	Unstretched bool
	Sealed      Seal // zero unless the node has sealed itself for an open transition
	// Seq numbers the heartbeats and releases of one incarnation. A later one has a higher number.
	Seq uint64
	// Answered is the Seq of the latest heartbeat whose grant the sender has received, or zero. It
	// proves to a coordinator that has just taken over that the message is not older than that.
	Answered uint64
	// Renewal is how long the answers to the sender's requests for a lease usually take, or zero.
	// The coordinator may then grant four times as much, up to MaxFittedLease.
	Renewal time.Duration
	// Transition is the open failover or hand-over of Group in the sender's view, or zero. Like a
	// seal, it proves that no grant is newer than this heartbeat. A primary sends no seal while it
	// hands over, or if its disk hangs or has failed.
	Transition TransitionID
	// Idle means that the sender wants a lease, and has logged no write since it asked for the last
	// one that it got. It lets the coordinator spare its disks. No guarantee depends on it.
	Idle bool
}

// MaxUnstretched is the most that is left of a lease whose holder sets Beat.Unstretched. It is part
// of the protocol, because the two ends may have different Options.Lease.
const MaxUnstretched = time.Second

// Seal is a member's answer to an open transition. The member accepts nothing more of the old
// epoch, and its store ends at the given position. That position does not change until the
// transition has ended.
type Seal struct {
	Transition TransitionID
	Last       Epoch // epoch of the last record in the store
	LSN        LSN   // LSN of the last record in the store
	// Next is the lowest LSN with which a term of this store may begin. It is above every LSN that
	// the store ever held.
	Next LSN
	// Restarted means that this process has neither led nor caught up with a primary. So the store
	// is what it has found on its disk, and it has no log.
	Restarted bool
}

// Grant is a lease. Its holder may serve for the duration For, counted on its own clock from just
// before it asked.
type Grant struct {
	Epoch Epoch
	For   time.Duration // zero: no lease
	// SendEarly lets the holder send records while its own disk commits them. After a crash it may
	// then hold less than a replica, which is promoted in its place. So the coordinator allows it
	// only with AutoFailover.
	SendEarly bool
}

// LeaseWaiter is an optional interface of coordinators that implement Keeper. It tells when the
// lease of a group is over. A forced failover waits for that.
type LeaseWaiter interface {
	// WaitLeaseOver returns nil once no node can still hold a lease of the group that was granted
	// before the call.
	WaitLeaseOver(ctx context.Context, g GroupID) error
}
