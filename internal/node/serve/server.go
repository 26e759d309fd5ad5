package serve

import (
	"context"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/scan"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
)

// Env is what a server needs of its node.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Log    *replog.Log
	Lease  *lease.Holder
	Link   *uplink.Tracker
	Tasks  *wait.Tasks
	Table  *conflict.Table
	// SickDisk reports whether this node's disk hangs, or was found slow. It must not wait.
	SickDisk func() bool
	// Fault ends the node's service after its storage has failed. It must not wait.
	Fault func(error)
	// Tidied takes the outcome of a clean-up in the store, and calls Fault if that has failed.
	Tidied func(error)
	// Pinned returns the lowest LSN above which a running sync still needs tombstones.
	Pinned func() cluster.LSN
	// Split splits the group that this node leads, for another node that was asked to.
	Split func(context.Context, cluster.GroupID, cluster.SplitPlan) (cluster.GroupID, error)
	// Answer answers a Message for a slot that this node serves.
	Answer func(context.Context, *state.Ownership, Message) ([]byte, error)
}

// Server carries out the requests of one node, or forwards them to the primary of their slots.
type Server struct {
	env     Env
	cfg     *config.Config
	log     hclog.Logger
	state   *state.Shared
	engine  storage.Engine
	disk    storage.Durable // the engine, if it is on disk
	scanned scan.Store      // the engine, for package scan
	ring    *replog.Log
	coord   cluster.Coordinator
	lease   *lease.Holder
	link    *uplink.Tracker
	tasks   *wait.Tasks
	conns   *conn.Pool
	table   *conflict.Table

	freeing  chan struct{} // holds a token while a goroutine frees space
	evict    evictor
	indexUse indexUse
	older    olderCallers
	expired  atomic.Int64 // entries that this node has deleted because they had expired

	_        [64]byte // each forwarded request writes what follows, and reads what precedes
	writeIDs writeIDs
	served   conn.Inflight
}

// New returns a server. It starts no goroutine.
func New(env Env) *Server {
	cfg := env.Config
	srv := &Server{
		env: env, cfg: cfg, log: cfg.Logger, state: env.State, engine: cfg.Engine, ring: env.Log,
		coord: cfg.Coordinator, lease: env.Lease, link: env.Link, tasks: env.Tasks,
		conns: conn.NewPool(cfg, env.State, env.Tasks), freeing: make(chan struct{}, 1),
		table: env.Table,
	}
	srv.disk, _ = cfg.Engine.(storage.Durable)
	srv.scanned = &scannedStore{cfg.Engine, &srv.indexUse}
	srv.writeIDs.sender = drawSender()
	return srv
}

// Evicted returns how many entries this node has evicted.
func (srv *Server) Evicted() int64 { return srv.evict.count.Load() }

// Expired returns how many entries this node has deleted because they had expired.
func (srv *Server) Expired() int64 { return srv.expired.Load() }

// Drain refuses further requests of other nodes, and waits until the earlier ones are answered.
func (srv *Server) Drain(ctx context.Context) { srv.served.Drain(ctx) }

// Close closes the connections over which this node forwards requests.
func (srv *Server) Close() { srv.conns.Close() }
