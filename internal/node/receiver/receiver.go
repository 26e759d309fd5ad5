package receiver

import (
	"context"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/local"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/reverse"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Env is what a Receiver needs of its node.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Log    *replog.Log
	Link   *uplink.Tracker
	Limit  *wait.Limiter // of the bytes that syncs receive

	// Follow begins a copy for the transactions of this host.
	Follow func(*uplink.Link, cluster.LSN) *local.Copy
	// Post gives the state machine an event. It must not wait.
	Post func(replica.Event, error)
	// Flush waits until the engine has committed everything that was applied.
	Flush func(context.Context) error
	// HasBase reports whether a sync with the group can build on the store.
	HasBase func(cluster.Group) bool
	// Propose has the coordinator decide the command that build makes from the current view.
	Propose func(
		ctx context.Context, build func(cluster.View) (cluster.Command, error),
	) (cluster.View, error)
}

// Receiver runs the attempts of a node, one at a time, and keeps what outlasts an attempt.
type Receiver struct {
	Counts Counts
	Retry  wait.Backoff // the pause before the next attempt
	// Links and Checkpoints hold the streams of a primary that cannot be dialled.
	Links, Checkpoints *reverse.Inbox

	env    Env
	cfg    *config.Config
	inc    cluster.Incarnation
	log    hclog.Logger
	state  *state.Shared
	engine storage.Engine
	disk   storage.Durable // the engine, if it is on disk
	ring   *replog.Log
	coord  cluster.Coordinator
	link   *uplink.Tracker

	status syncStatus
	parked parking
	batch  entryBatch // used only by the attempt that applies the log
}

// Counts are the numbers of events at a replica.
type Counts struct {
	Done, Failed  atomic.Uint64 // syncs that have caught up, and tries that have failed
	DroppedTail   atomic.Uint64 // records that were dropped because the primary lacked them
	StaleMessages atomic.Uint64 // messages of another attempt, epoch or incarnation
}

// New returns a Receiver that runs no attempt.
func New(env Env) *Receiver {
	cfg := env.Config
	rcv := &Receiver{
		Retry: wait.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax},
		env:   env, cfg: cfg, inc: cfg.Incarnation, log: cfg.Logger,
		engine: cfg.Engine, coord: cfg.Coordinator,
		state: env.State, ring: env.Log, link: env.Link,
		Links:       reverse.NewInbox(wire.ProtoReplicate),
		Checkpoints: reverse.NewInbox(wire.ProtoCheckpoint),
	}
	rcv.disk, _ = cfg.Engine.(storage.Durable)
	rcv.status.rcv = rcv
	return rcv
}

// openStream dials the primary for the protocol of an inbox, unless the primary has opened such a
// stream itself. The stream may close when ctx ends.
func (rcv *Receiver) openStream(
	ctx context.Context, primary transport.Peer, in *reverse.Inbox,
) (transport.Stream, error) {
	opening, cancel := rcv.cfg.WithTimeout(ctx, rcv.cfg.ConnectTimeout)
	defer cancel()
	return in.Open(opening, ctx, rcv.cfg.Transport, primary)
}

// Progress describes the current sync, or the last one.
func (rcv *Receiver) Progress() checkpoint.Stats { return rcv.status.snapshot() }

// DropStaging drops the staging store that an attempt has left. No attempt may be running.
func (rcv *Receiver) DropStaging() { rcv.parked.drop() }

// mayFollow reports whether this process may acknowledge anything. While the view names one that
// has closed the directory, a copy from then counts as complete, so the original must not get ahead
// of it. After a kill there is no such copy, and writers need not wait for the announcement.
func (rcv *Receiver) mayFollow(v cluster.View) bool {
	known := v.Nodes[rcv.cfg.ID].Incarnation
	return known == rcv.inc || known != 0 && known == rcv.cfg.Died
}
