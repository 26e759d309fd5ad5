package cluster

import "time"

// leaseRecord stands for all leases of a group that may still be held.
type leaseRecord struct {
	held bool
	// holder, incarnation and epoch are of the last grant. They are zero if another coordinator
	// made it.
	holder      MemberID
	incarnation Incarnation
	epoch       Epoch
	end         time.Duration // when all leases are certainly over
	inherited   time.Duration // when those of earlier coordinators are
}

// grant records a lease that is over at end. The holder may never get the answer, and then goes on
// with its earlier lease. So the later end counts.
func (l *leaseRecord) grant(b Beat, end time.Duration) {
	l.held, l.end = true, max(l.end, end)
	l.holder = b.Node
	l.incarnation = b.Incarnation
	l.epoch = b.Epoch
}

// forget drops the leases that this controller has granted. With all, it drops the inherited ones
// too.
func (l *leaseRecord) forget(all bool) {
	if all {
		l.inherited = 0
	}
	l.held, l.end = l.inherited > 0, l.inherited
}

// endBy records that the leases that this controller has granted are over at a time, if not before.
// With all, that holds for the inherited ones too.
func (l *leaseRecord) endBy(end time.Duration, all bool) {
	if all {
		l.inherited = min(l.inherited, end)
	}
	l.end = max(min(l.end, end), l.inherited)
}

// grantedTo reports whether this controller made the last grant to the sender, for its epoch.
func (l *leaseRecord) grantedTo(b Beat) bool {
	return l.holder == b.Node && l.incarnation == b.Incarnation && l.epoch == b.Epoch
}

// heldBy reports whether the sender holds the last lease of g. A lease that another coordinator
// granted can only be the primary's, because that coordinator waited for the lease before it made
// another node primary. The incarnation matters: an earlier one may be cut off, and still serve.
func (l *leaseRecord) heldBy(g Group, b Beat) bool {
	if l.holder.IsZero() {
		return g.Primary == b.Node && g.Opener == b.Incarnation
	}
	return l.holder == b.Node && l.incarnation == b.Incarnation
}

// postdates reports whether the node sent a message after it had received a grant of this
// controller. Any other message may be so old that an earlier coordinator has granted a lease
// since.
func (n *nodeRecord) postdates(b Beat) bool {
	if n.answered == 0 && b.Answered == n.granted {
		n.answered = b.Answered
	}
	return n.answered != 0 && b.Answered >= n.answered
}
