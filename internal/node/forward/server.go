package forward

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/wait"
)

// Env is what a server needs of its node.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Lease  *lease.Holder
	Tasks  *wait.Tasks
}

// Server is both ends of forwarding on one node.
type Server struct {
	cfg   *config.Config
	log   hclog.Logger
	state *state.Shared
	coord cluster.Coordinator
	lease *lease.Holder
	tasks *wait.Tasks
	conns *conn.Pool

	handlers [kinds]Handler
	older    olderCallers

	_      [64]byte // each request writes what follows, and reads what precedes
	served conn.Inflight
}

// New returns a server without handlers. It starts no goroutine.
func New(env Env) *Server {
	cfg := env.Config
	return &Server{cfg: cfg, log: cfg.Logger, state: env.State, coord: cfg.Coordinator,
		lease: env.Lease, tasks: env.Tasks, conns: conn.NewPool(cfg, env.State, env.Tasks)}
}

// Handler carries out requests of other nodes.
type Handler struct {
	// Answer decodes a request from d, and encodes its answer into e, beginning with PutOutcome. It
	// returns an error only if the request is malformed. That ends the stream.
	Answer func(ctx context.Context, kind Kind, d *codec.Decoder, e *codec.Encoder) error
	// AtOnce may be nil. It is called once for each stream.
	AtOnce func() AtOnce
	// Reads reports whether a request reads data, and so may take long. nil means that all do.
	Reads func(body []byte) bool
}

func (h *Handler) reads(body []byte) bool { return h.Reads == nil || h.Reads(body) }

// Register sets the handler for some kinds of requests. Call it before the first stream arrives.
func (srv *Server) Register(h Handler, kinds ...Kind) {
	for _, k := range kinds {
		srv.handlers[k] = h
	}
}

// Drain refuses further requests of other nodes, and waits until the earlier ones are answered.
func (srv *Server) Drain(ctx context.Context) { srv.served.Drain(ctx) }

// Close closes the connections over which this node forwards requests.
func (srv *Server) Close() { srv.conns.Close() }
