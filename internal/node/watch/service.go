package watch

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
)

// Env is all that watches may touch of their node. They change none of it.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Log    *replog.Log
	Engine storage.Engine // only for its Base: the history and the last LSN
	Lease  *lease.Holder
	Link   *uplink.Tracker
	Tasks  *wait.Tasks
	// Scan yields the entries with a prefix, of all groups. Follow makes its copy with it.
	Scan func(ctx context.Context, prefix []byte, o request.ScanOptions,
		yield func(request.Item, error) bool)
}

// Service runs the watches of one node, and the feeds that other nodes ask it for.
type Service struct {
	cfg    *config.Config
	logger hclog.Logger
	coord  cluster.Coordinator
	state  *state.Shared
	log    *replog.Log
	engine storage.Engine
	lease  *lease.Holder
	link   *uplink.Tracker
	tasks  *wait.Tasks
	scan   func(context.Context, []byte, request.ScanOptions, func(request.Item, error) bool)

	idle idleWatches

	// What the watches over all groups share.
	relays       relays
	commitPoints commitPoints
	layout       layout
}

// New returns a service without watches. Its goroutines belong to env.Tasks.
func New(env Env) *Service {
	return &Service{
		cfg: env.Config, logger: env.Config.Logger, coord: env.Config.Coordinator, state: env.State,
		log: env.Log, engine: env.Engine, lease: env.Lease, link: env.Link, tasks: env.Tasks,
		scan: env.Scan,
	}
}

// ViewChanged wakes the watches that a new view concerns. The node calls it for each view.
func (svc *Service) ViewChanged() { svc.layout.look(svc.coord) }
