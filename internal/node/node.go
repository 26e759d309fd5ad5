package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/backup"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/local"
	"github.com/hessonite/kv/internal/node/pull"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/receiver"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/reverse"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/watch"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Node carries out what the state machine decides. It owns the engine, the log, the links and the
// goroutines.
type Node struct {
	cfg    *config.Config
	log    hclog.Logger
	state  *state.Shared
	inc    cluster.Incarnation
	engine storage.Engine
	disk   storage.Durable // the engine, if it is on disk
	ring   *replog.Log
	coord  cluster.Coordinator
	lease  *lease.Holder

	drv       *driver
	proposals *proposals
	sender    *sender.Sender
	observers observers
	link      *uplink.Tracker
	receiver  *receiver.Receiver
	counters  counters
	changes   changes
	surveys   *survey.Rounds[survey.Result]
	absences  survey.Absences // used only by the rounds of surveys

	Operator     *operator
	Peers        *forward.Server
	Writes       *write.Server
	Reads        *read.Server
	Transactions *txn.Service
	Watches      *watch.Service
	Backups      *backup.Service
	Archives     archives
	LongTasks    longTasks

	opened  clock.Stopwatch
	refused causes // why the cluster refuses this node; used only by proposals

	openings  atomic.Pointer[[]storage.Opening] // groups that this node has opened, or may open
	led       atomic.Pointer[insync.Term]       // the last term of this process
	incidents incidents                         // used only by the driver

	health  *healthWatch
	dialers []*reverse.Dialer // for replicas that cannot dial this node

	sendLimit, syncLimit *wait.Limiter

	tasks    *wait.Tasks // everything that runs in the background
	loops    errgroup.Group
	remove   []func()
	closing  wait.Once
	leaving  chan struct{} // closed when Close begins
	closed   chan struct{}
	closeErr error // written before closed is closed
}

// Open starts a node. It does not wait for peers. It waits until the coordinator has registered the
// node, but only for a limited time: without a quorum it returns all the same.
func Open(ctx context.Context, cfg config.Config) (*Node, error) {
	keeper, ok := cfg.Coordinator.(cluster.Keeper)
	if !ok {
		return nil, fmt.Errorf(
			"%w: the coordinator grants no leases; "+
				"it must implement cluster.Keeper", kverr.ErrInvalid)
	}
	if cfg.Incarnation == 0 {
		cfg.Incarnation = cluster.NewIncarnation()
	}
	cfg.Keeper, cfg.Time = keeper, timeOf(&cfg)
	n := &Node{
		cfg: &cfg, log: cfg.Logger, inc: cfg.Incarnation, coord: cfg.Coordinator,
		leaving: make(chan struct{}), closed: make(chan struct{}), opened: clock.Start(),
	}
	n.Operator = newOperator(n)
	n.engine = cfg.Engine
	n.refused.log = n.log
	n.tasks = wait.NewTasks()
	n.state = state.New(n.cfg)
	n.disk, _ = cfg.Engine.(storage.Durable)
	n.link = uplink.New(n.cfg, n.state)
	n.openings.Store(&[]storage.Opening{})
	if n.disk != nil {
		list := n.disk.Openings()
		n.openings.Store(&list)
	}
	if err := n.Operator.finishRestore(); err != nil {
		n.tasks.Cancel()
		return nil, errors.Join(err, n.engine.Close())
	}
	n.ring = replog.New(cfg.LogBytes, cfg.Engine.Base().LSN, n.disk != nil)
	if n.disk != nil {
		n.ring.UseTail(n.disk)
	}
	n.sendLimit, n.syncLimit = cfg.Limits()
	n.health = newHealthWatch(n)
	n.drv = newDriver(n)
	n.proposals = newProposals(n)
	n.receiver = receiver.New(receiver.Env{
		Config: n.cfg, State: n.state, Log: n.ring, Link: n.link, Limit: n.syncLimit,
		Follow: func(l *uplink.Link, at cluster.LSN) *local.Copy {
			return n.Transactions.Copies.Follow(l, at)
		},
		Post: n.drv.post, Flush: n.flush, HasBase: n.hasBase, Propose: n.propose,
	})
	n.lease = lease.New(lease.Env{
		Config: n.cfg, State: n.state, Tasks: n.tasks, Post: n.drv.post,
		Resetting: n.wantsNoLease, Resigning: n.health.resignsUnheard,
		Granted: func() { n.link.NoteLease(n.lease) },
	})
	n.openRequests()
	n.sender = sender.New(sender.Env{
		Config: n.cfg, State: n.state, Tasks: n.tasks, Log: n.ring, Lease: n.lease, Link: n.link,
		Limit: n.sendLimit, IndexUsed: n.Reads.IndexUsedSince, Lacking: n.drv.kick,
		CaughtUp: n.proposals.caughtUp, Acked: n.proposals.acked, Gone: n.proposals.gone,
	})
	n.Watches = watch.New(watch.Env{
		Config: n.cfg, State: n.state, Log: n.ring, Engine: n.engine, Lease: n.lease, Link: n.link,
		Tasks: n.tasks, Scan: n.Reads.Scan,
	})
	n.Backups = backup.New(backup.Env{
		Config: n.cfg, State: n.state, Lease: n.lease, Link: n.link, Tasks: n.tasks,
		Log: n.ring, SendLimit: n.sendLimit, CaptureAll: n.Transactions.CaptureAll,
	})
	n.surveys = survey.NewRounds(n.surveyRound)
	if t := cfg.Transport; t != nil {
		// Surveys begin first and end last, so that a node which serves anything answers them.
		endSurveys := n.answerSurveys(t)
		n.remove = append(n.remove,
			t.Handle(wire.ProtoReplicate, n.sender.ServeReplica),
			t.Handle(wire.ProtoCheckpoint, n.sender.ServeCheckpoint),
			t.Handle(wire.ProtoWatch, n.servePull),
			t.Handle(wire.ProtoRequest, n.Peers.Handle),
			n.receiver.Links.Listen(n.tasks.Context(), t),
			n.receiver.Checkpoints.Listen(n.tasks.Context(), t),
			endSurveys)
		n.dialers = []*reverse.Dialer{
			{Transport: t, Tasks: n.tasks, Protocol: wire.ProtoCheckpoint,
				Serve: n.sender.ServeCheckpoint},
			{Transport: t, Tasks: n.tasks, Protocol: wire.ProtoReplicate,
				Serve: n.sender.ServeReplica},
		}
	}
	if n.disk != nil {
		n.disk.BeforeCommit(n.committing)
		n.disk.OnCommit(n.committed)
	}
	n.loops.Go(func() error { n.drv.run(); return nil })
	n.loops.Go(func() error { return n.watchView(n.tasks.Context()) })
	n.loops.Go(func() error { return n.housekeep(n.tasks.Context()) })
	if !cfg.Worker {
		n.startMemberLoops()
	}
	n.drv.post(replica.Event{Kind: replica.Opened}, nil)
	if cfg.Hosted {
		return n, nil // proposals announces the node
	}
	if err := n.announceFirst(ctx); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// startMemberLoops starts what a node needs that the cluster knows, and that may hold data.
func (n *Node) startMemberLoops() {
	n.loops.Go(func() error { return n.lease.Run(n.tasks.Context()) })
	n.loops.Go(func() error { return n.proposals.run(n.tasks.Context()) })
	n.loops.Go(func() error { return n.tellLevel(n.tasks.Context()) })
	n.loops.Go(func() error { return n.callRoll(n.tasks.Context()) })
	if !n.cfg.Standalone {
		n.loops.Go(func() error { return n.health.run(n.tasks.Context()) })
	}
	n.loops.Go(func() error { return n.Writes.SweepReceipts(n.tasks.Context()) })
	n.loops.Go(func() error { return n.Transactions.Sweep(n.tasks.Context()) })
	n.loops.Go(func() error { return n.Operator.dropShards(n.tasks.Context()) })
}

// openRequests makes the parts that serve reads, writes and transactions.
func (n *Node) openRequests() {
	busy := new(conflict.BusyKeys)
	table := conflict.New(conflict.Options{
		Busy:    busy,
		Stretch: n.cfg.Stretch, Overload: &n.state.Overload, SnapshotBytes: n.cfg.SnapshotBytes, Time: n.cfg.Time,
		Patience: func() time.Duration { return n.state.RequestTimeout(false) },
	})
	n.Peers = forward.New(forward.Env{Config: n.cfg, State: n.state, Lease: n.lease,
		Tasks: n.tasks})
	n.Peers.Register(forward.Handler{Answer: n.Operator.answerSplit}, forward.Split)
	n.Writes = write.New(write.Env{
		Config: n.cfg, State: n.state, Log: n.ring, Lease: n.lease, Link: n.link, Tasks: n.tasks,
		Table: table, Peers: n.Peers, Fault: n.fault, Tidied: n.tidied,
		Adopt: func(
			ctx context.Context, s *state.Ownership, id request.RunID, set *request.ReadSet,
		) (uint64, cluster.LSN, error) {
			return n.Reads.Adopt(ctx, s, id, set)
		},
		Pinned: func() cluster.LSN { return n.sender.Pinned() },
	})
	n.Reads = read.New(read.Env{
		Config: n.cfg, State: n.state, Log: n.ring, Lease: n.lease, Link: n.link, Table: table,
		Peers: n.Peers, Writes: n.Writes,
		SickDisk: func() bool { return n.health.found.Load().sickDisk },
	})
	n.Transactions = txn.New(txn.Env{
		Config: n.cfg, State: n.state, Log: n.ring, Tasks: n.tasks, Table: table,
		Peers: n.Peers, Writes: n.Writes, Reads: n.Reads, Link: n.link, Busy: busy,
		Capture: func(slots cluster.SlotSet, since txn.Since) (txn.Capture, error) {
			return n.Backups.Capture(slots, since)
		},
	})
}

// servePull handles a stream on which another node asks for a backup, or for a group's changes.
func (n *Node) servePull(s transport.Stream) {
	pull.Serve(n.tasks.Context(), n.cfg, s, func(msg []byte) (pull.Answer, error) {
		if answer, ok := n.Backups.Accept(msg); ok {
			return answer, nil
		}
		return n.Watches.Accept(msg)
	})
}

// announceFirst announces the node to the coordinator. If that is not decided in time, proposals
// keeps trying. If another process is alive under the node's ID, or the announcement is invalid,
// announceFirst returns an error, and the node does not open.
func (n *Node) announceFirst(open context.Context) error {
	lease := n.cfg.Lease()
	limit := n.cfg.OpenTimeout + 2*lease
	ctx, cancel := context.WithTimeout(open, limit)
	_, err := n.coord.Propose(ctx, cluster.Announce{Node: n.info()})
	cancel()
	// A process that died a moment ago still counts as alive, and one that lives goes on doing so.
	// So try for longer than a lease. A coordinator that has just taken over counts every node as
	// alive. That may have happened if an answer took long, and then the wait starts again. The
	// first answer may have come at the last moment, so these waits have a limit of their own.
	ctx, cancel = context.WithTimeout(open, limit)
	defer cancel()
	for began := time.Now(); errors.Is(err, cluster.ErrAlive) && time.Since(began) < lease*3/2; {
		t := time.NewTimer(lease / 4)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return fmt.Errorf("announce node %q: %w: %w", n.cfg.ID, err, ctx.Err())
		}
		asked := time.Now()
		_, err = n.coord.Propose(ctx, cluster.Announce{Node: n.info()})
		if time.Since(asked) > lease/4 {
			began = time.Now()
		}
	}
	if errors.Is(err, cluster.ErrAlive) || errors.Is(err, cluster.ErrInvalid) {
		return fmt.Errorf("announce node %q: %w", n.cfg.ID, err)
	}
	// This is ordinary while hosts are being started. A coordinator warns of the voters that it
	// misses.
	if err != nil {
		n.log.Info("the coordinator does not answer yet; "+
			"the node goes on trying to announce itself", "error", err)
	}
	n.drv.kick()
	return nil
}

// logAnnounce logs why an announcement was refused.
func (n *Node) logAnnounce(c cluster.Command, err error) {
	if _, ok := c.(cluster.Announce); ok && errors.Is(err, cluster.ErrInvalid) {
		n.refused.tell("the cluster refuses this node", err)
	}
	if _, ok := c.(cluster.Announce); ok && errors.Is(err, cluster.ErrAlive) {
		// After a quick restart this is the process before this one, which counts as alive for a
		// lease. If another process lives, Open fails.
		n.log.Debug("another process is alive under this node's ID, or was a moment ago",
			"error", err)
	}
}

func (n *Node) info() cluster.NodeInfo {
	i := cluster.NodeInfo{
		ID: n.cfg.ID, Incarnation: n.inc, Store: n.state.Member().Store, Kind: n.engine.Kind(),
	}
	if n.cfg.Transport != nil {
		i.Addr = n.cfg.Transport.Addr()
	}
	return i
}

func (n *Node) now() time.Time { return time.Now() }

// Coordinator returns Config.Coordinator.
func (n *Node) Coordinator() cluster.Coordinator { return n.coord }

// MinInSync returns how many members in sync a write needs now.
func (n *Node) MinInSync() int { return n.cfg.Need() }

// ID returns the node's ID. Unlike Status, it reads no clock.
func (n *Node) ID() cluster.NodeID { return n.cfg.ID }

// Hosted reports whether package kvhost runs the node.
func (n *Node) Hosted() bool { return n.cfg.Hosted }

// Logger returns Config.Logger.
func (n *Node) Logger() hclog.Logger { return n.log }

// watchView wakes the driver whenever the view changes.
func (n *Node) watchView(ctx context.Context) error {
	for range n.coord.Watch(ctx) {
		n.drv.kick()
		n.lease.Kick()
		n.health.kick()
		n.state.Moved.Notify()
		n.Watches.ViewChanged()
	}
	return nil
}

// fault reports that the storage has failed, which ends the node's service.
func (n *Node) fault(err error) {
	n.drv.post(replica.Event{Kind: replica.StorageFault}, err)
}
