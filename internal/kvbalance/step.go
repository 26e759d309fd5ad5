package kvbalance

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Sizes are the bytes of one copy of each shard.
type Sizes [cluster.NumShards]int64

// Report is what a host tells the others. It can be sent as JSON.
type Report struct {
	Room  int64 // bytes that it can still take; math.MaxInt64 if there is no limit
	Sizes Sizes // of the shards that it has in sync
	// Limit is the MaxMemory of its nodes: a group that it leads grows no further. Zero means none,
	// or unknown. Measure leaves it to the caller.
	Limit int64 `json:",omitempty"`
	// Holds lists the nodes that are in no group and have data, with the group that the data is of.
	// That is zero for data from before a recovery.
	Holds map[cluster.NodeID]cluster.GroupID
	// Cramped lists the nodes whose last sync did not fit beside the data that they have.
	Cramped []cluster.NodeID `json:",omitempty"`
	// Dropping lists the groups that it leads and that still hold shards of others, after a split.
	// A copy that is made now would take those along.
	Dropping []cluster.GroupID
	// Stall is for how long its disk has made no progress. Measure leaves it to the caller.
	Stall time.Duration `json:",omitempty"`
	// Leaving makes the plan treat the host as drained. Measure leaves it to the caller.
	Leaving bool `json:"-"`
}

// Host is what a planner knows of a host, apart from the view.
type Host struct {
	Report      // the last one
	Peer   bool // it is preferred without Spread
	Away   bool // it does not answer
	Gone   bool // it has been away for so long that its copies are made anew
	// Hung means that its disk has hung for so long that its copies are made anew.
	Hung bool
	// Starved means that it has lately been starved while the planning host was not. It is given no
	// group to lead, because it would hand that over again. The view also tells which hosts are
	// sick.
	Starved bool
	// Unsteady means that it has lately come back after it was gone, and not for the first time. It
	// counts as sick.
	Unsteady bool
}

// Hosts are the hosts by their IDs. A host of the view that is missing here is away.
type Hosts map[string]Host

// Kind tells what a Step does.
type Kind uint8

// Kinds of steps.
const (
	Wait     Kind = iota // nothing can be done now; Reason says why
	Propose              // Command is proposed, as it is
	Follow               // Node is opened, and becomes a member of Group
	HandOver             // the primary of Group hands over to Node
	Split                // the primary of Group splits it, as its Move says
	Empty                // Node drops its surplus data of Group
)

// String returns the kind as one word in lower case.
func (k Kind) String() string {
	names := [...]string{"wait", "propose", "follow", "handover", "split", "empty"}
	if int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Step is something to do next. It is valid on the view that it was planned on.
type Step struct {
	Kind    Kind
	Host    string          // that takes the step; for Wait, the one that is concerned, if any
	Group   cluster.GroupID // zero if it concerns no group
	Node    cluster.NodeID  // "" if it concerns no node
	Command cluster.Command // for Propose
	Reason  string          // for people
	// Stranded marks a Wait for a copy that no host can take.
	Stranded bool

	// mayPass means that the step withdraws a move because of a sickness. Run first gives the
	// sickness time to pass.
	mayPass bool
}

// String describes the step for people, in one line.
func (s Step) String() string { return s.name() + ": " + s.Reason }

func (s Step) name() string {
	text := s.Kind.String()
	if s.Command != nil {
		text = s.Command.Name()
	}
	if !s.Group.IsZero() {
		text += fmt.Sprintf(" group %.8s", s.Group.String())
	}
	if s.Node != "" {
		text += fmt.Sprintf(" node %q", s.Node)
	}
	return text
}
