package write

import (
	"context"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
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
	Peers  *forward.Server
	// Adopt is read.Server.Adopt.
	Adopt func(
		context.Context, *state.Ownership, request.RunID, *request.ReadSet,
	) (token uint64, seen cluster.LSN, err error)
	// Fault ends the node's service after its storage has failed. It must not wait.
	Fault func(error)
	// Tidied takes the outcome of a clean-up in the store, and calls Fault if that has failed.
	Tidied func(error)
	// Pinned returns the lowest LSN above which a running sync still needs tombstones.
	Pinned func() cluster.LSN
}

// Server carries out the writes of one node, or forwards them to the primary of their slots.
type Server struct {
	env    Env
	cfg    *config.Config
	state  *state.Shared
	engine storage.Engine
	disk   storage.Durable // the engine, if it is on disk
	ring   *replog.Log
	lease  *lease.Holder
	link   *uplink.Tracker
	tasks  *wait.Tasks
	table  *conflict.Table
	peers  *forward.Server

	freeing chan struct{} // holds a token while a goroutine frees space
	looking chan struct{} // holds a token while a goroutine asks the engine what has expired
	evict   evictor
	expired atomic.Int64 // entries that this node has deleted because they had expired

	_        [64]byte // each forwarded write changes what follows, and reads what precedes
	writeIDs writeIDs
}

// New returns a server, and registers it for the writes of other nodes. It starts no goroutine.
func New(env Env) *Server {
	cfg := env.Config
	srv := &Server{
		env: env, cfg: cfg, state: env.State, engine: cfg.Engine, ring: env.Log, lease: env.Lease,
		link: env.Link, tasks: env.Tasks, table: env.Table, peers: env.Peers,
		freeing: make(chan struct{}, 1), looking: make(chan struct{}, 1),
	}
	srv.disk, _ = cfg.Engine.(storage.Durable)
	srv.writeIDs.sender = drawSender()
	srv.peers.Register(forward.Handler{Answer: srv.answerWrite,
		Reads:  func([]byte) bool { return false },
		AtOnce: func() forward.AtOnce { return (&atOnce{srv: srv}).set }}, forward.Write)
	return srv
}

// Evicted returns how many entries this node has evicted.
func (srv *Server) Evicted() int64 { return srv.evict.count.Load() }

// Expired returns how many entries this node has deleted because they had expired.
func (srv *Server) Expired() int64 { return srv.expired.Load() }
