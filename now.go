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
// A node has only its own clock if it is standalone, if its coordinator is not that of package
// consensus, or if it has not reached any voter yet. In the last case, transactions wait for a
// voter, and a write with ExpireAt fails with ErrRecovering if that clock turns out to be wrong.
func (n *Node) Now() time.Time { return n.n.Now() }

// Now returns the cluster's time, as Node.Now does. Each call reads the clock anew.
func (tx *ReadTx) Now() time.Time { return tx.t.Now() }

// ClockStatus compares the wall clock of a node's host with the cluster's time.
type ClockStatus struct {
	// Offset is by how much the host's clock is ahead. It is negative if that is behind.
	Offset time.Duration
	// Dispute is zero, unless the voters' clocks disagree and no majority decides between them. It
	// then says how far they are apart, and Offset counts from the earliest. Entries are stamped by
	// the latest clock meanwhile, and expire by the earliest.
	Dispute time.Duration
}
