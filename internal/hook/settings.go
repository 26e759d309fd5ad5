package hook

import (
	"context"
	"sync"

	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/budget"
	"github.com/hessonite/kv/internal/survey"
)

// Settings are the private part of kv.Options: see package private. The zero value changes nothing.
type Settings struct {
	// Hosted says that package kvhost runs the node, or that the node is to behave as if it did.
	Hosted bool
	Host   Host
	// SetAside lets the node replace a damaged store, because other hosts keep copies.
	SetAside bool

	// The rest is for tests.

	Node config.Hooks
	Disk badger.Hooks
	// Voter applies to the voter of a host, if these are the settings of kvhost.Options.Node.
	Voter disk.Hooks
	// Clock is the clock by which the node counts its leases.
	Clock clock.Clock
	// Engine wraps the node's engine. If the given engine implements storage.Durable, the returned
	// one must do so too.
	Engine func(storage.Engine) storage.Engine
}

// Host is what a node knows of the host that runs it.
type Host struct {
	Budget *config.Budget // for the syncs of all nodes of the host
	Memory *budget.Host   // for their stores
	Copies *sync.Map      // see config.Config.Copies
	Plan   func() survey.Plan
	Nodes  any  // a func() []*kv.Node, for the status pages; this package cannot import kv
	Worker bool // see config.Config.Worker
	// MinInSync, if set, lowers Options.MinInSync while the number of peers changes.
	MinInSync func() int
	Health    health.Options
	Link      func(host string) health.Link // see config.Config.Link
	Refusal   func() error                  // see config.Config.Refusal
	// RaiseLevel raises the feature level at once for some pending work, if the host may do that.
	RaiseLevel func(ctx context.Context, pending string) (hasRisen bool)
	// Guest says that a maintenance command has opened the directory of a stopped host.
	Guest bool
	// MayRun is set on a lone host, and in the processes that are attached to one. It reports whether
	// a node is that host's, or that of an attached process which has not ended.
	MayRun func(node string) bool
}
