package read

import (
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/clock/yield"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage"
)

// Env is what a server needs of its node.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Log    *replog.Log
	Lease  *lease.Holder
	Link   *uplink.Tracker
	Table  *conflict.Table
	Peers  *forward.Server
	Writes *write.Server
	// SickDisk reports whether this node's disk hangs, or was found slow. It must not wait.
	SickDisk func() bool
}

// Server carries out the reads of one node, or forwards them to the primary of their slots.
type Server struct {
	// Readers makes callers yield whose reads never wait.
	Readers *yield.Readers

	env     Env
	cfg     *config.Config
	state   *state.Shared
	engine  storage.Engine
	disk    storage.Durable // the engine, if it is on disk
	cache   storage.Cache   // the engine, if it has a cache
	scanned scan.Store      // the engine, for package scan
	ring    *replog.Log
	coord   cluster.Coordinator
	lease   *lease.Holder
	link    *uplink.Tracker
	table   *conflict.Table
	peers   *forward.Server
	writes  *write.Server

	indexUse  indexUse
	unindexed *admit.Limiter // lets one page at a time be read without the key index
	lags      atomic.Uint64  // see Lags
}

// New returns a server, and registers it for the reads of other nodes. It starts no goroutine.
func New(env Env) *Server {
	cfg := env.Config
	srv := &Server{
		env: env, cfg: cfg, state: env.State, engine: cfg.Engine, ring: env.Log,
		coord: cfg.Coordinator, lease: env.Lease, link: env.Link, table: env.Table,
		peers: env.Peers, writes: env.Writes, unindexed: admit.NewFixedLimiter(1),
		Readers: yield.NewReaders(),
	}
	srv.disk, _ = cfg.Engine.(storage.Durable)
	srv.cache, _ = cfg.Engine.(storage.Cache)
	srv.scanned = &scannedStore{cfg.Engine, &srv.indexUse}
	get := forward.Handler{Answer: srv.answerGet}
	if srv.disk == nil {
		get.AtOnce = func() forward.AtOnce { return (&atOnce{srv: srv}).get }
	}
	srv.peers.Register(srv.reportingLags(get), forward.Get)
	srv.peers.Register(srv.reportingLags(forward.Handler{Answer: srv.answerGetMany}), forward.GetMany)
	srv.peers.Register(srv.reportingLags(forward.Handler{Answer: srv.answerScan}),
		forward.Scan, forward.Select, forward.Sorted)
	return srv
}
