package cluster

// View is the cluster's configuration at one version. It is immutable: its maps and slices are
// shared and must not be changed. The zero View is that of an empty cluster.
type View struct {
	Version uint64 // rises by one with each command that changes something
	Level   uint32 // feature level: see MaxLevel
	Nodes   map[NodeID]NodeInfo
	Groups  map[GroupID]Group
	Former  []FormerOwner // last owners of the slots that have no owner now

	Placement Placement
	Hosts     map[string]HostInfo // those that take copies
}

// StoreKind tells what a restart does to a node's data.
type StoreKind uint8

// Kinds of stores.
const (
	MemoryStore StoreKind = iota // lost at a restart
	DiskStore                    // kept
)

// NodeInfo is what a node announced when it was opened.
type NodeInfo struct {
	ID          NodeID
	Addr        string // the address of its transport
	Incarnation Incarnation
	Store       StoreID
	Kind        StoreKind
}

// MemberID identifies a member of a group: a node together with its data. The same node with other
// data is another member.
type MemberID struct {
	Node  NodeID
	Store StoreID
}

// IsZero reports whether the MemberID is zero, which identifies no member.
func (m MemberID) IsZero() bool { return m == MemberID{} }

// Member is a node that belongs to a group.
type Member struct {
	MemberID
	InSync bool // member of the in-sync set: it holds every acknowledged write and may be promoted
	// Joining means that the node has never caught up with the primary since it has this store. A
	// joining node gives up if it makes no progress for its SyncPatience.
	Joining bool
	Kind    StoreKind
	// Restarted means that the node came back under another store, and has not caught up since. Its
	// data of the group is gone, unless Unsure is set too. Unsure means that the old data was on a
	// disk: most of it may still be there, and an operator can bring the group back from it by
	// force. Both flags are cleared when the member is confirmed or promoted.
	Restarted bool
	Unsure    bool
	// Since is the version of the view that created this membership, or that last made this member
	// the primary.
	Since uint64
	// Left is the incarnation in which the node asked to leave the in-sync set, because it was
	// closing. The node is not confirmed again before it has come back in another incarnation.
	Left   Incarnation
	Health Health
}

// Group is a replica set: a primary, its replicas, and the slots that they hold.
type Group struct {
	ID      GroupID
	Name    string // "" unless opened by name
	Version uint64 // rises with each change of this group
	Epoch   Epoch
	Reign   ReignID
	First   LSN // first LSN of the current term
	// Primary is zero while the group waits for a failover because the store of its primary is
	// gone.
	Primary MemberID
	// Opener is the incarnation in which the primary opened the epoch. No other incarnation is
	// granted a lease in this epoch.
	Opener     Incarnation
	Members    []Member // includes the primary, sorted by node ID
	Slots      SlotSet
	Transition Transition

	Splitting SplitPlan // the split that is intended, if any
	Move      Move      // the change of place that is under way, if any
	Birth     Birth
	// Home is the node that the last move chose to lead, or "". With Placement.Spread it gets the
	// group back after a failover, so that a restart leaves the hosts as even as they were.
	Home NodeID
	// Copies is how many members must be in sync before other groups drop their old copies of this
	// group's shards. A split sets it for both parts.
	Copies int
}

// TransitionKind tells which change of primary is under way in a group.
type TransitionKind uint8

// Kinds of transitions.
const (
	NoTransition TransitionKind = iota
	Failover                    // ends only with a Promote
	HandOver                    // ends with the Promote or Cancel of its ID, or by a failover
)

// Transition is a change of primary that has begun and not yet ended. While one is open, no lease
// is granted in the group.
type Transition struct {
	Kind TransitionKind
	ID   TransitionID
	// To is the new primary of a hand-over. For a failover it is the node that is preferred among
	// equals, or "".
	To NodeID
}

// FormerOwner records who last held slots that have no owner now.
type FormerOwner struct {
	Slots SlotSet
	Group GroupID
	Epoch Epoch
	Reign ReignID
	// End is the LSN at which the group left the slots. A store of this term that ends before it
	// lacks acknowledged writes. Zero means "not known": the group ended in another way, or the
	// feature level was below 1.
	End LSN
}
