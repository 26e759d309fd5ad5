package sender

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
)

// Env is what a Sender needs of its node. Its functions must not wait.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Tasks  *wait.Tasks
	Log    *replog.Log
	Lease  *lease.Holder
	Link   *uplink.Tracker // remembers the last commit point
	Limit  *wait.Limiter   // of the bytes that syncs send

	// IndexUsed reports whether scans use this node's key index, and since when.
	IndexUsed func() (time.Time, bool)
	// CaughtUp is called when a member has caught up, and may join the in-sync set.
	CaughtUp func(*insync.Term, cluster.MemberID)
	// Acked is called after each acknowledgement of a member.
	Acked func(cluster.MemberID)
	// Gone is called when the link of a member has ended.
	Gone func(*insync.Term, cluster.MemberID)
	// Lacking is called when a member of the in-sync set turns out to lack acknowledged writes.
	Lacking func()
}

// Sender serves the replicas that are linked to this node while it is primary.
type Sender struct {
	Counts Counts

	env    Env
	cfg    *config.Config
	inc    cluster.Incarnation
	log    hclog.Logger
	state  *state.Shared
	tasks  *wait.Tasks
	engine storage.Engine
	ring   *replog.Log
	coord  cluster.Coordinator
	lease  *lease.Holder
	link   *uplink.Tracker

	mu       sync.Mutex                  // no other lock is taken while it is held
	sessions map[cluster.NodeID]*Session // a newer link of a replica replaces an older one
	ended    []cluster.NodeID            // see TakeEnded
	kept     []keptPin
}

// New returns a Sender without sessions.
func New(env Env) *Sender {
	cfg := env.Config
	return &Sender{
		env: env, cfg: cfg, inc: cfg.Incarnation, log: cfg.Logger,
		engine: cfg.Engine, coord: cfg.Coordinator,
		state: env.State, tasks: env.Tasks, ring: env.Log, lease: env.Lease, link: env.Link,
		sessions: map[cluster.NodeID]*Session{},
	}
}

// Counts are the numbers of events at a primary.
type Counts struct {
	Log, Delta, Full atomic.Uint64 // offers, by the most extensive kind of sync in the answer
	StaleMessages    atomic.Uint64 // messages of another attempt, epoch or incarnation
}

func (c *Counts) answered(k storage.StageKind) {
	switch k {
	case storage.StageLog:
		c.Log.Add(1)
	case storage.StageDelta:
		c.Delta.Add(1)
	case storage.StageFull:
		c.Full.Add(1)
	}
}
