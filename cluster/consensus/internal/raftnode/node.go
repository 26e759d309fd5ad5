package raftnode

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// Config holds the settings of Raft.
type Config struct {
	NodeID           string
	Heartbeat        time.Duration // how long a follower waits for the leader at least
	FirstWait        time.Duration // likewise at its start, until StretchTimeouts takes over
	SnapshotEntries  uint64        // how many entries the log may hold beyond the last snapshot
	SnapshotInterval time.Duration // how often Raft checks that; 0: snapshotInterval
	Logger           hclog.Logger
}

// Env is what a Node needs of its voter. All fields are required. The Node may call them before
// Start has returned.
type Env struct {
	Context  context.Context    // ends when the voter closes
	ServerID func() serverid.ID // may change only between Shutdown and Start
	// NamesDisk reports whether the server ID names the voter's disk.
	NamesDisk func() bool
	// Stretch lengthens a time-out by the present scheduling delay.
	Stretch func(time.Duration) time.Duration
	// Timeout returns how long one step among voters may take.
	Timeout func() time.Duration
	// Election returns how long this voter waits for a leader, for votes, or for its followers.
	Election func() time.Duration

	// CheckCampaign returns an error while this voter must not stand for election.
	CheckCampaign func() error
	// CheckSend returns an error if this voter, as the leader of term, must send a node nothing.
	CheckSend func(node string, term uint64) error

	// OnAck is called when a follower has confirmed this leader's log up to end.
	OnAck func(follower serverid.ID, end raftstore.Position)
	// OnAppend and OnSnapshot are called for a request of a leader, before Raft gets it.
	OnAppend   func(leader serverid.ID, end raftstore.Position, entries int)
	OnSnapshot func()
	// OnLeader is called when Raft sees another leader, or none (""). It must not wait.
	OnLeader func(node string, term uint64)
}

const (
	// maxInFlight allows one request to a voter at a time, so there is no pipeline. Raft's pipeline
	// can hang: if it is full when its follower answers with a higher term, the goroutine that
	// fills it waits for ever, and Shutdown waits for that goroutine.
	maxInFlight = 1

	// snapshotInterval is how often Raft checks whether the log is due for a snapshot.
	snapshotInterval = 30 * time.Second
)

// Node is the Raft of one voter. It outlasts a restart of Raft under another server ID, and so do
// its connections. Before Start has succeeded, only WriteBootstrap and Close may be called.
type Node struct {
	config  Config
	env     Env
	storage Storage
	fsm     raft.FSM

	layer   *raftnet.Layer
	network *raft.NetworkTransport
	inbox   *inbox
	sender  *sender
	rival   rival

	requestTimeout time.Duration // of one request, unless it is stretched
	slowestVote    atomic.Int64  // how long it has taken, since there was last a leader

	running  atomic.Pointer[raft.Raft] // nil before Start
	calls    gate
	timingMu sync.Mutex // held to change Raft's time-outs; taken alone
}

// New returns a Node that does not run yet. It owns the layer from now on. timeout limits one of
// Raft's requests.
func New(config Config, env Env, storage Storage, m StateMachine, layer *raftnet.Layer,
	timeout time.Duration) *Node {
	n := &Node{config: config, env: env, storage: storage, fsm: fsm{m}, layer: layer,
		requestTimeout: timeout}
	n.network = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: layer,
		MaxPool: 3, MaxRPCsInFlight: maxInFlight, Timeout: timeout,
		Logger: newLogger(config.Logger)})
	n.network.TimeoutScale = raftnet.PartSize
	n.inbox = openInbox(n.network, storage.log, n.raft, n.observe)
	n.sender = newSender(n)
	return n
}

func (c Config) raft() *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.NodeID)
	r.HeartbeatTimeout, r.ElectionTimeout = c.Heartbeat, c.Heartbeat
	r.LeaderLeaseTimeout = c.Heartbeat
	r.CommitTimeout = max(c.Heartbeat/20, time.Millisecond)
	r.SnapshotInterval = cmp.Or(c.SnapshotInterval, snapshotInterval)
	r.SnapshotThreshold, r.TrailingLogs = c.SnapshotEntries, c.SnapshotEntries
	r.Logger = newLogger(c.Logger)
	r.NoLegacyTelemetry = true
	r.ShutdownOnRemove = false
	return r
}

func (n *Node) raft() *raft.Raft { return n.running.Load() }

// observe tells the voter of a request that has arrived.
func (n *Node) observe(request any) {
	switch req := request.(type) {
	case *raft.AppendEntriesRequest:
		n.env.OnAppend(serverid.ID(req.ID), endOf(req), len(req.Entries))
	case *raft.InstallSnapshotRequest:
		n.env.OnSnapshot()
	case *raft.RequestPreVoteRequest:
		n.rival.note(req)
	}
}

// endOf returns where the log ends with the entries of a request. For a heartbeat, the index is 0.
func endOf(req *raft.AppendEntriesRequest) raftstore.Position {
	return raftstore.Position{Term: req.Term, Index: req.PrevLogEntry + uint64(len(req.Entries))}
}

// WriteBootstrap writes the first list of voters into an empty storage, before Start.
func (n *Node) WriteBootstrap(servers []Server) error {
	s := n.storage
	return raft.BootstrapCluster(n.config.raft(), s.log, s.stable, s.snapshots, n.network,
		configurationOf(servers))
}

// Start starts Raft under the present server ID. Raft applies its snapshot and its log again.
func (n *Node) Start() error {
	config, s := n.config.raft(), n.storage
	config.LocalID = raft.ServerID(n.env.ServerID())
	config.HeartbeatTimeout = max(config.HeartbeatTimeout, n.config.FirstWait)
	config.ElectionTimeout = config.HeartbeatTimeout
	// NewRaft panics if there is a gap between its snapshots and its log.
	return raftstore.CatchPanic(func() error {
		r, err := raft.NewRaft(config, n.fsm, s.log, s.stable, s.snapshots, n.sender)
		if err == nil {
			n.observeLeaders(r)
			n.running.Store(r)
		}
		return err
	})
}

// observeLeaders calls OnLeader in the filter of an observer, which saves a goroutine.
func (n *Node) observeLeaders(r *raft.Raft) {
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if seen, ok := o.Data.(raft.LeaderObservation); ok {
			n.env.OnLeader(serverid.ID(seen.LeaderID).Node(), r.CurrentTerm())
		}
		return false
	}))
}

// Shutdown stops Raft until the next Start. The caller has called Pause.
func (n *Node) Shutdown() error { return n.raft().Shutdown().Error() }

// Retire stops Raft for good, and ends its connections. Close must still be called.
func (n *Node) Retire() error {
	n.calls.close()
	n.layer.HangUp()
	return errors.Join(n.Shutdown(), n.network.Close())
}

// Close stops Raft if it runs, and closes its connections.
func (n *Node) Close() (err error) {
	if n.raft() != nil {
		n.calls.close()
		n.layer.HangUp()
		err = n.Shutdown()
	}
	// Requests that have arrived wait for Raft, which may never have run. They have to end first,
	// because Unregister waits for them.
	err = errors.Join(err, n.network.Close())
	n.inbox.close()
	n.layer.Unregister()
	return err
}

// Internals is for tests that send Raft's requests themselves, or observe its roles. The transport
// is the one that Raft uses, and network the one below it.
func (n *Node) Internals() (_ *raft.Raft, transport raft.WithPreVote,
	network *raft.NetworkTransport) {
	return n.raft(), n.sender, n.network
}
