package kv

import "time"

// Now returns the cluster's time, which is the time of day on which most voters agree. Entries,
// locks and jobs go by it. So derive the times for ExpireAt and the like from it, and not from
// time.Now. On a host whose clock is right, the two are the same.
//
// Now steps back if most clocks were ahead and are put right. It has no monotonic reading, so
// measure durations with package time. When the host has just started, or its clock has just
// jumped, Now first asks the voters, which takes about a second if they are silent.
//
// The time is unknown until a voter has answered after such a start or jump, and while the voters'
// clocks are more than three seconds apart and no majority decides. Status.Clock says so. Now
// cannot fail, so it then returns the earliest clock, but not less than the last agreed time. A
// write with ExpireAt waits, and fails with ErrRecovering if that guess turns out to be wrong. To
// store the time, or to delete by it, use Tx.Now, which never lets a guess take effect.
//
// A node has only its own clock if it is standalone, or if its coordinator is not that of package
// consensus.
func (n *Node) Now() time.Time { return n.n.Now() }

// Now returns the cluster's time. Each call reads the clock anew.
//
// While the time is unknown, Now spoils the run, and the function runs again once the time is
// known. In a snapshot Now waits instead. After Options.Patience, the call of the transaction or
// the snapshot fails with ErrTimeUnknown.
func (tx *ReadTx) Now() time.Time { return tx.t.Now() }

// ClockStatus compares the wall clock of a node's host with the cluster's time.
type ClockStatus struct {
	// Offset is by how much the host's clock is ahead. It is negative if that is behind.
	Offset time.Duration
	// Dispute is zero, unless the voters' clocks disagree and no majority decides between them. It
	// then says how far they are apart, and Offset counts from the earliest. Up to three seconds,
	// entries are stamped by the latest clock, and expire by the earliest.
	Dispute time.Duration
	// Unknown says why the node does not know the cluster's time, and is empty if it does. Expiry,
	// locks, jobs, Tx.Now and writes with an expiry wait meanwhile. All other requests go on.
	Unknown string
}
