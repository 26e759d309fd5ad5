package health

import (
	"time"

	"github.com/hessonite/kv/cluster"
)

// Options are what the user of a host has chosen. Nodes without a host have the zero value.
type Options struct {
	// Patient turns sidelining off: writers wait for a replica until it has made no progress for
	// LagTimeout.
	Patient bool
	// SidelineFar also sidelines a replica that has always been much farther away than the others.
	SidelineFar bool
}

// Signs are what one member of a group sees at one moment.
type Signs struct {
	Now time.Time
	// Clock is the node's clock for leases, which also runs while the machine is suspended.
	Clock time.Duration
	Options
	Hosted            bool // package kvhost runs the node
	MinInSync         int
	Lease, LagTimeout time.Duration

	View  cluster.View
	Group cluster.Group

	Self   Member
	Others []Member
	// Outsiders are the links to the hosts that have no copy of the group. They send it requests.
	Outsiders []Link
	// Serves means that the node is the group's primary, and has its lease. Only then does it know
	// more of the others than the view and the delays say.
	Serves bool
	// Leased means that it has the lease, even if its driver hangs and it does not serve.
	Leased bool

	Failed, Full bool // the node's own store
	// LastDiskStep is when the node's disk last finished any work, such as a table of a compaction
	// or a part of an install. Commits may wait behind that work, and the disk still does not hang.
	LastDiskStep time.Time
	// HandingOver means that the hand-over of the last verdict still runs. HandOverFailed means
	// that the last one has failed.
	HandingOver, HandOverFailed bool
	// HandedOver is the last epoch that the node has tried to end by a hand-over, for any reason.
	HandedOver cluster.Epoch
}

// Member holds the signs of one member.
type Member struct {
	cluster.Member
	Delay time.Duration // the scheduling delay of its process
	Pace                // for Signs.Self, of its own disk
	// Stall is how long it has lacked records without receiving any of them. It is known only for
	// members that writers wait for. For Signs.Self, it is how long it has waited for its disk.
	Stall time.Duration
	Link  Link

	Required  bool    // writers wait for it
	Recalled  bool    // it stands in for another member, and is not back in the set yet
	Out       Absence // zero unless the primary keeps it out
	Gone      bool    // neither the coordinator nor the primary hears from it
	Connected bool    // it has a link to the primary
	CaughtUp  bool    // on that link
	Broke     bool    // a link of its has ended since the last look
	Large     bool    // a large record is on its way to it
}

// Absence says why a primary keeps a member out of the in-sync set.
type Absence struct {
	Cause     cluster.Ailment
	Probation time.Duration // how long it must keep pace before it returns
	// StandsIn means that the member still follows. The primary recalls it at once if the set
	// becomes too small. A member that does not stand in leaves however small the set becomes.
	StandsIn bool
}

// IsZero reports whether the member is not kept out.
func (a Absence) IsZero() bool { return a.Cause == cluster.Well }

// MayThrottle reports whether writers may be slowed down so that the member catches up. They are
// for one that was merely away, and not for one that was found slow or has relapsed.
func (a Absence) MayThrottle() bool {
	away := a.Cause == cluster.Unreachable || a.Cause == cluster.Unknown
	return a.IsZero() || away && a.Probation <= probationMin
}

// Verdict is what a member should do now.
type Verdict struct {
	// Trouble and Declines are what it should say about itself in the view. A primary that declines
	// asks for a failover.
	Trouble  cluster.Ailment
	Declines bool

	// The rest is for a primary.

	// Absences has the members whose absence changes. The zero Absence lets a member return.
	Absences map[cluster.MemberID]Absence
	// HandOver names the member to hand over to, or is "". Because is Well for the return to the
	// primary zone.
	HandOver cluster.NodeID
	Because  cluster.Ailment
	// Probe asks for a record in the log, by which a sidelined member can show its pace.
	Probe bool
	// Dial lists the replicas that cannot dial this node, and that the in-sync set needs.
	Dial []cluster.NodeID
	// Far lists the members in sync for which writers wait only because of their distance.
	Far []cluster.MemberID
}

// Least returns how many hosts must stay in the in-sync set if a member is sidelined: MinInSync,
// two, and a majority of the hosts that hold a copy.
func Least(g cluster.Group, minInSync int) int {
	hosts := map[string]bool{}
	for _, m := range g.Members {
		if !m.Joining || m.Restarted {
			hosts[m.Node.Host()] = true
		}
	}
	return max(minInSync, 2, len(hosts)/2+1)
}
