package backup

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
)

// Env is all that backups may touch of their node.
type Env struct {
	Config *config.Config // its Engine is what is backed up
	State  *state.Shared
	Log    *replog.Log
	Lease  *lease.Holder
	Link   *uplink.Tracker
	Tasks  *wait.Tasks
	// SendLimit is the rate that backups share with the syncs that the node sends.
	SendLimit *wait.Limiter
	// CaptureAll makes a cut. Its primaries call Service.Capture.
	CaptureAll func(context.Context, txn.Since, func([]txn.Captured) error) error
}

// Service makes the backups of one node, and those that other nodes ask it for.
type Service struct {
	cfg       *config.Config
	log       hclog.Logger
	coord     cluster.Coordinator
	engine    storage.Engine
	state     *state.Shared
	ring      *replog.Log
	lease     *lease.Holder
	link      *uplink.Tracker
	tasks     *wait.Tasks
	sendLimit *wait.Limiter

	captureAll func(context.Context, txn.Since, func([]txn.Captured) error) error
	shelf      shelf
	earlier    recollection
}

// New returns a service. Between backups it has no goroutine.
func New(env Env) *Service {
	cfg := env.Config
	return &Service{
		cfg: cfg, log: cfg.Logger, coord: cfg.Coordinator, engine: cfg.Engine, state: env.State,
		lease: env.Lease, link: env.Link, tasks: env.Tasks, sendLimit: env.SendLimit,
		ring: env.Log, captureAll: env.CaptureAll,
	}
}
