package config

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Config holds the parts and the settings of a node. Package kv fills it in. Where zero has a
// meaning, the field's comment says so.
type Config struct {
	ID          cluster.NodeID
	Engine      storage.Engine
	Store       cluster.StoreID
	Incarnation cluster.Incarnation // zero: Open draws one
	Died        cluster.Incarnation // the one before, if it left Store without closing it
	Transport   transport.Transport // nil: standalone
	Coordinator cluster.Coordinator // must also implement cluster.Keeper
	Keeper      cluster.Keeper      // Open sets it to the Coordinator
	Logger      hclog.Logger
	Clock       clock.Clock        // for leases
	Time        *clustertime.Clock // Open sets it
	Standalone  bool               // opens a group with all slots for itself
	// Hosted means that package kvhost runs the node, and builds its group in the background. Open
	// then does not wait for the coordinator. Requests wait for the first group and for its
	// replicas.
	Hosted bool
	// Reopen closes the engine and opens it again, in place. It is nil unless the node is hosted,
	// and on disk.
	Reopen func(context.Context) error
	// Worker means that the node only makes requests. It never announces itself, sends no
	// heartbeats, and can be in no group.
	Worker bool
	Budget *Budget // shared with the host's other nodes; nil: SyncBytesPerSecond applies

	// Copies is shared with the host's other nodes, for package local. It may be nil.
	Copies *sync.Map

	// Surveys get these two. Plan is nil without a host.
	StatusURL string
	Plan      func() survey.Plan

	// Health holds the host's options for sick replicas. Link returns what the host knows about its
	// link to another host, and does not wait. It is nil without a host.
	Health health.Options
	Link   func(host string) health.Link

	// Refusal returns why the host takes no request, or nil. It does not wait. It is nil without a
	// host.
	Refusal func() error

	// Lowered, if set, returns what a write needs now. That is never more than MinInSync.
	Lowered func() int

	KeyID string // see kv.Status

	MinInSync          int   // least number of members in sync for a write; 0 or 1: any
	LogBytes           int64 // size of the log
	SyncBytesPerSecond int64 // 0: no limit
	TombstoneBytes     int64 // size of the tombstones that are kept for replicas that are away
	SnapshotBytes      int64 // size of the old entries that are kept for snapshots

	TombstonesGrow bool          // TombstoneBytes is only the least limit: see TombstoneLimit
	TombstoneAge   time.Duration // after which a tombstone goes; not above 0: never

	Timing
	// Hooks are called at certain steps by tests of this module. Nil functions are not called.
	Hooks Hooks
}

// Need returns how many members in sync a write needs now.
func (c *Config) Need() int {
	if c.Lowered != nil {
		return c.Lowered()
	}
	return c.MinInSync
}

// Enough reports whether so many members in sync are enough for a write.
func (c *Config) Enough(members int) bool {
	return max(1, members) >= c.MinInSync || max(1, members) >= c.Need()
}

// Timing holds the node's waits. Package kv documents them and their defaults.
type Timing struct {
	OpenTimeout    time.Duration // to announce the node; two leases are added
	ConnectTimeout time.Duration // to dial a primary, and then to get its answer
	StallTimeout   time.Duration // how long a running sync may make no progress
	InstallTimeout time.Duration // to install a staging store, or to flush the store
	LinkTimeout    time.Duration // silence after which a link counts as lost
	DrainTimeout   time.Duration // how long a hand-over may hold writes
	SyncPatience   time.Duration // how long a joining node may make no progress
	LagTimeout     time.Duration // how long a member of the in-sync set may make no progress
	// Attempts pause for RetryMin at first. The pause doubles up to RetryMax, with jitter.
	RetryMin       time.Duration
	RetryMax       time.Duration
	ProposeTimeout time.Duration // for one proposal to the coordinator
	// Patience is how long a request waits for a primary. 0: a default of three leases or more.
	Patience time.Duration
}

// Hooks let tests act, or fail, at an exact step.
type Hooks struct {
	// Step is called on the replica before each step of an attempt. An error ends the attempt
	// there.
	Step func(step string) error
	// Event is called with each event that the driver takes, and with the machine before the event.
	Event func(replica.Machine, replica.Event)
	// Wall is the node's wall clock. The node believes it, unless package kvhost runs the node.
	Wall func() time.Time
}

// Earliest returns the cluster's time by which entries expire, in Unix ms.
func (c *Config) Earliest() int64 { return c.Time.Earliest().UnixMilli() }

// Latest returns the cluster's time by which IDs are stamped, in Unix ms. An entry is stamped by it
// only while the time is known.
func (c *Config) Latest() int64 { return c.Time.Latest().UnixMilli() }

// At calls Step, if it is set.
func (h Hooks) At(s string) error {
	if h.Step == nil {
		return nil
	}
	return h.Step(s)
}

// Budget limits the syncs of several nodes together, in each direction.
type Budget struct{ send, receive *wait.Limiter }

// NewBudget returns a budget of that many bytes a second. 0 means no limit.
func NewBudget(bytesPerSecond int64) *Budget {
	return &Budget{wait.NewLimiter(bytesPerSecond), wait.NewLimiter(bytesPerSecond)}
}

// Limits returns the limiters of a node: those that it shares, or else its own.
func (c *Config) Limits() (send, receive *wait.Limiter) {
	b := c.Budget
	if b == nil {
		b = NewBudget(c.SyncBytesPerSecond)
	}
	return b.send, b.receive
}

// Greeter returns the means to ask other nodes whether they are alive.
func (c *Config) Greeter() wire.Greeter {
	return wire.Greeter{Transport: c.Transport, From: c.Incarnation}
}

// Deadline returns how long the machine may stay in its current row without progress. 0 means for
// ever.
func (c *Config) Deadline(m replica.Machine) time.Duration {
	switch m.Info().Deadline {
	case replica.OpenDeadline:
		return c.OpenTimeout
	case replica.ConnectDeadline:
		return 2 * c.ConnectTimeout // to dial, and to get an answer
	case replica.ReceiveDeadline, replica.CatchUpDeadline:
		return c.StallTimeout
	case replica.InstallDeadline:
		return c.InstallTimeout
	case replica.RetryDeadline:
		return c.RetryMin
	case replica.DrainDeadline:
		return c.DrainTimeout
	}
	return 0
}

// Lease returns the length of a lease on quiet hosts.
func (c *Config) Lease() time.Duration { return c.Keeper.Lease() }

// SpansGroups reports whether watches and backups of this node cover the whole cluster. The user of
// a host has no say in which group its node is, so that must make no difference. A worker has
// no group.
func (c *Config) SpansGroups() bool { return c.Worker || c.Hosted }
