package hook

import (
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/survey"
)

// Host is what package kvhost tells a node beyond its options.
type Host struct {
	Budget *config.Budget // for the syncs of all nodes of the host
	Plan   func() survey.Plan
	Nodes  any // a func() []*kv.Node, for the status pages; this package cannot import kv
	// HasCopies says that other hosts keep copies, so that a damaged store can be replaced.
	HasCopies bool
	Worker    bool // see config.Config.Worker
	// MinInSync, if set, lowers Options.MinInSync while the number of peers changes.
	MinInSync func() int
}

// Hosted is a cluster.Coordinator that brings a Host to the node that uses it.
type Hosted interface{ Host() Host }
