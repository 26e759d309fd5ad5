package survey

import (
	"errors"
	"net/url"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Result is what one node has found out about its cluster.
type Result struct {
	At      time.Time // by the clock of the node that asks, from which ages count
	Now     time.Time // the same moment in the cluster's time
	By      cluster.NodeID
	Cluster string
	View    cluster.View
	Answers map[cluster.NodeID]Answer // of By, and of each node of View
	Quorum  *cluster.Quorum           // nil: the coordinator has no voters
	Away    map[cluster.NodeID]bool   // nodes and voters that stay away; see Absences
}

// LoneAddr is the address of a host that runs alone. Nobody can dial it.
const LoneAddr = "alone"

// ErrForeign is the Answer.Err of a node whose coordinator is of another generation.
var ErrForeign = errors.New("it belongs to another cluster")

// ErrOtherPeers is matched by an error that tells of hosts with another list of peers.
var ErrOtherPeers = errors.New("other Peers")

// Answer is what a node has said, or why it has not.
type Answer struct {
	Node
	Err  error
	Took time.Duration // from the dial to the answer; 0 for the node that asks
}

// Node is what a node says about itself. The names of its fields, and of those within, are the wire
// format. Ages stand in place of times, because clocks differ.
type Node struct {
	Incarnation cluster.Incarnation
	Generation  cluster.ID // of its coordinator, if that has one
	URL         string
	MaxLevel    uint32
	View        uint64
	CertExpires time.Time
	Unprotected string        // see transport.Stats
	Delay       time.Duration // the scheduling delay of its process
	Starved     bool          // see kv.Status

	Trouble cluster.Ailment `json:",omitempty"` // see kv.Status
	Renewal time.Duration   `json:",omitempty"`

	Overload     string `json:",omitempty"` // the cause; see kv.OverloadStatus
	OverloadPeer string `json:",omitempty"`

	ClockOffset  time.Duration `json:",omitempty"` // see kv.ClockStatus
	ClockDispute time.Duration `json:",omitempty"`
	// WrongClocks are the offsets of hosts that ask its voter for the time, and whose clocks are
	// wrong. They include workers.
	WrongClocks map[string]time.Duration `json:",omitempty"`

	State  string
	Age    time.Duration // of State
	Reason string
	GaveUp bool // it has left its group, because its first sync made no progress
	Group  cluster.GroupID
	Epoch  cluster.Epoch
	// JustOpened holds for JustOpenedFor after the node was opened.
	JustOpened bool `json:",omitempty"`

	// Reads are the slots that it serves as primary right now. Of these it holds no writes to
	// Writes, but refuses them while DiskFull is set or Lacks is not 0.
	Reads, Writes cluster.SlotSet
	Lacks         int             // members in sync that MinInSync requires, and that are missing
	Need          int             `json:",omitempty"` // what MinInSync requires; 0 from v0.9
	GivenAway     cluster.SlotSet // see kv.Status
	Replicas      []Replica
	Linked        bool  // to its primary
	Sync          *Sync // nil unless one runs
	SyncErr       string

	Holds               cluster.GroupID
	HoldsEpoch          cluster.Epoch
	LSN                 cluster.LSN
	Keys, Bytes         int64
	Kept, Limit         int64 // bytes that it cannot evict, and MaxMemory
	DiskFree, DiskBytes int64
	DiskLow, DiskFull   bool
	Damage              string // what Open has found in its store
	// KeyID names its encryption key, or is NoKey. It is "" in memory, and from earlier releases.
	KeyID string `json:",omitempty"`

	// Index is the state of its key index, or "" from a release that has none. See kv.IndexStatus.
	Index        string
	IndexPercent float64

	Transactions *Transactions // nil from a release that has none
	Archive      *Archive      `json:",omitempty"`
	Progress     []Progress    `json:",omitempty"`

	// OlderCaller is a program of an older release that has sent it requests. OlderAge is for how
	// long no such program has been connected.
	OlderCaller cluster.NodeID `json:",omitempty"`
	OlderAge    time.Duration  `json:",omitempty"`

	Changes []Change
	Plan    Plan // only from the first node of a host
}

// JustOpenedFor is how long a sound node may take until it serves.
const JustOpenedFor = 10 * time.Second

// NoKey is the KeyID of a node whose directory is not encrypted.
const NoKey = "none"

// Replica is a member as its primary sees it.
type Replica struct {
	Store          cluster.StoreID
	InSync, Linked bool
	Lag, LagBytes  int64
	LagTime        time.Duration
	IndexAwaited   bool
	Sidelined      bool

	Cause    cluster.Ailment `json:",omitempty"` // see kv.ReplicaStatus
	Recall   time.Duration   `json:",omitempty"` // how long it would need for its backlog
	Distance time.Duration   `json:",omitempty"`
	Far      bool            `json:",omitempty"`
}

// Transactions has the fields of kv.TransactionStatus.
type Transactions struct {
	Calls, Conflicts, Retries uint64
	Runs, Intents, Decisions  int
	OldestIntent              time.Duration
	OldestHome                cluster.Slot
}

// Archive has the fields of kv.ArchiveStatus.
type Archive struct {
	Name            string
	LastCut         time.Time
	Age, WarnAfter  time.Duration
	Holder, Failure string
	Trouble         string    `json:",omitempty"`
	Checked         time.Time `json:",omitzero"`
	Drilled         time.Time `json:",omitzero"`
	Oldest          time.Time `json:",omitzero"`
	Lost            int64     `json:",omitempty"`
	Ahead           string    `json:",omitempty"`
}

// IsWorseThan orders archives: first those that are late, then those with trouble.
func (a Archive) IsWorseThan(b Archive) bool {
	if max(a.Overdue(), b.Overdue()) <= 0 && (a.Trouble == "") != (b.Trouble == "") {
		return a.Trouble != ""
	}
	return a.Overdue() > b.Overdue()
}

// Overdue returns for how long the age has been a problem. Before that it is negative.
func (a Archive) Overdue() time.Duration { return a.Age - a.WarnAfter }

// Sync is the progress of a sync.
type Sync struct {
	Percent float64
	Left    time.Duration // negative: not known
}

// Change is a change of primary that a member has seen.
type Change struct {
	Group    cluster.GroupID
	Epoch    cluster.Epoch // that it opened
	From, To cluster.NodeID
	Process  cluster.Incarnation // in which From led
	Failover bool                // otherwise it was a hand-over
	Ordered  bool                // an operator began the failover
	Age      time.Duration
	Took     time.Duration // negative: not known
}

// Plan is the outcome of the last round of a host's planner, and the state of the host's parts.
type Plan struct {
	Next     string   // the reason of the first step or wait that is left
	Stranded string   // why a copy has no place
	Err      string   // why a step has failed
	Gone     []string `json:",omitempty"` // hosts that have been silent for GoneAfter
	Upgrade  string   `json:",omitempty"` // see kvhost.Status

	GuessableSecret string `json:",omitempty"` // see secret.List

	// These say why the parts do not serve. Earlier releases send none of them.
	PartFailed  string `json:",omitempty"` // until the host restarts
	PartPending string `json:",omitempty"` // while it starts
	Stopping    bool   `json:",omitempty"`
}

// IsLink reports whether a page may link to s, and show it to anybody.
func IsLink(s string) bool {
	u, err := url.Parse(s)
	return err == nil && len(s) <= maxText && u.Host != "" && u.User == nil &&
		(u.Scheme == "http" || u.Scheme == "https")
}
