package node

import (
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
)

// operator carries out the operator's commands (op_*.go), and what comes before and after a split
// (split_*.go). Commands reach into most of the control plane, so it has the whole node at hand.
// The fields below are the state of commands.
type operator struct {
	*Node

	admin chan struct{} // holds a token while a command runs
	asked *opened       // last request for a new group; guarded by admin

	// restoring is closed when the membership before the last Replicate that failed is restored.
	restoring atomic.Pointer[chan struct{}]
	resetting atomic.Pointer[resetOrder] // the reset that was ordered, until it is done or refused
	handing   atomic.Pointer[handOver]   // the hand-over that this node is carrying out
	handed    atomic.Uint64              // the epoch of the last hand-over that was begun

	shuttingDown atomic.Bool // HandOverAll or ExpectShutdown was called

	// failedPlan is the plan of a split that has failed, until it is withdrawn.
	failedPlan atomic.Pointer[cluster.PlanSplit]
	claim      atomic.Pointer[claim]
	leftover   atomic.Pointer[leftover]
}

func newOperator(n *Node) *operator { return &operator{Node: n, admin: make(chan struct{}, 1)} }
