package cluster

// Command is a change of the View. A Coordinator decides it, and View.Apply carries it out. The
// structs of this package are all the implementations. The set is closed, because every voter must
// apply a log in the same way.
type Command interface {
	// Name returns the command's name for logs: one word in lower case.
	Name() string
	command()
}

// On identifies the state of a group on which a command was decided. The command is refused
// (ErrStaleCommand) on any other state.
type On struct {
	Group   GroupID
	Epoch   Epoch
	Version uint64 // Group.Version
}

// Announce makes a node known, or updates its address, incarnation or store.
//
// A new store under a known ID means that the old data may be gone. So the same command makes the
// old member ineligible for promotion: the member stays in its group with the new store, joining
// and not in sync. If it was the primary, the group has no primary until a failover. If all members
// of the group had in-memory stores, and all have come back under other stores, the group ends and
// its slots become free.
//
// There is one exception: a copy of the store that the view names, which was closed by the
// incarnation that the view names (NewCopyID). It takes the place of that member.
type Announce struct{ Node NodeInfo }

// OpenGroup opens a new group with unowned slots and makes the node its primary. The node must have
// been announced and belong to no group.
type OpenGroup struct {
	// View is the version of the view on which the command was decided. The command is refused on
	// any other version (ErrStaleCommand): in the meantime the node may have followed another
	// primary, and hold data with LSNs above First.
	View  uint64
	Group GroupID
	Label string
	Node  MemberID
	Reign ReignID
	First LSN
	Slots SlotSet
	// Kept lists the slots for which the node keeps the data that it already has, with the last
	// owner of each. The command is refused with ErrStaleCommand if another group has owned one of
	// them since: the node would serve values that were overwritten there.
	Kept []FormerOwner
}

// AddSlots gives unowned slots to a group. The primary of the epoch proposes it.
type AddSlots struct {
	On
	Slots SlotSet
	Kept  []FormerOwner // as in OpenGroup
}

// ReleaseSlots frees slots of a group. The primary proposes it after it has stopped serving them.
type ReleaseSlots struct {
	On
	Slots SlotSet
	// End is the last LSN that the primary had assigned when it stopped writing to the slots. Every
	// member in sync holds the records up to there. Zero means "not known".
	End LSN
}

// AddMember adds a node to a group as a joining member. The node must have been announced and
// belong to no group.
type AddMember struct {
	On
	Member MemberID
}

// Confirm adds a member to the in-sync set, and ends its joining. Only the primary of the epoch may
// propose it.
type Confirm struct {
	On
	By     MemberID
	Member MemberID
}

// Shrink removes a member other than the primary from the in-sync set. The primary or the member
// itself proposes it.
//
// A member that proposes it is closing, and is not confirmed again during the same incarnation.
//
// If the primary proposes it for a member that is not in the set, the command still raises the
// version of the group. So a Confirm of unknown outcome is refused if it still arrives.
type Shrink struct {
	On
	By     MemberID
	Member MemberID
}

// Leave ends a membership at the member's own request. A primary can leave only when it is alone
// and holds no slots. Its group then ends.
type Leave struct {
	On
	Member MemberID
	// Copies is how many members must stay in sync. Otherwise two planners could each take one of
	// three copies away.
	Copies int
}

// Begin opens a transition: a failover or a hand-over. A failover replaces an open hand-over.
type Begin struct {
	On
	Kind TransitionKind
	ID   TransitionID
	To   NodeID
}

// Promote ends a transition and opens the next epoch. InSync is the new in-sync set, which includes
// Primary. Unless Force is set, every member of it must already have been in the in-sync set.
type Promote struct {
	On
	ID      TransitionID
	Primary MemberID
	Reign   ReignID
	First   LSN
	InSync  []MemberID
	Force   bool
}

// Cancel ends a hand-over without a change of primary. A failover cannot be cancelled.
type Cancel struct {
	On
	ID TransitionID
}

// Forget removes a node with that store from the view and from its group.
//
// For a primary that has other members, the command is refused unless one of them is in sync. If
// the primary is the only member, its group ends too, and the slots become free. The coordinator
// refuses the command (ErrAlive) while the node sends heartbeats, and while the group's lease may
// still be held if slots would become free.
type Forget struct{ Node MemberID }

// Reset records that a node drops its data and its membership, and continues with a new store. The
// rules are those of Forget, except that the node itself asks, so it may be alive, and that it
// stays known.
type Reset struct {
	Node  MemberID
	Store StoreID
}

// SetLevel raises the feature level of the cluster.
type SetLevel struct{ Level uint32 }

// Name returns "announce".
func (Announce) Name() string { return "announce" }

// Name returns "opengroup".
func (OpenGroup) Name() string { return "opengroup" }

// Name returns "addslots".
func (AddSlots) Name() string { return "addslots" }

// Name returns "releaseslots".
func (ReleaseSlots) Name() string { return "releaseslots" }

// Name returns "addmember".
func (AddMember) Name() string { return "addmember" }

// Name returns "confirm".
func (Confirm) Name() string { return "confirm" }

// Name returns "shrink".
func (Shrink) Name() string { return "shrink" }

// Name returns "leave".
func (Leave) Name() string { return "leave" }

// Name returns "begin".
func (Begin) Name() string { return "begin" }

// Name returns "promote".
func (Promote) Name() string { return "promote" }

// Name returns "cancel".
func (Cancel) Name() string { return "cancel" }

// Name returns "forget".
func (Forget) Name() string { return "forget" }

// Name returns "reset".
func (Reset) Name() string { return "reset" }

// Name returns "setlevel".
func (SetLevel) Name() string { return "setlevel" }

func (Announce) command()     {}
func (OpenGroup) command()    {}
func (AddSlots) command()     {}
func (ReleaseSlots) command() {}
func (AddMember) command()    {}
func (Confirm) command()      {}
func (Shrink) command()       {}
func (Leave) command()        {}
func (Begin) command()        {}
func (Promote) command()      {}
func (Cancel) command()       {}
func (Forget) command()       {}
func (Reset) command()        {}
func (SetLevel) command()     {}
