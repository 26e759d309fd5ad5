package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// Coordinator is a cluster.Coordinator and cluster.Keeper. A majority of voters makes its
// decisions. All methods are safe for concurrent use.
type Coordinator struct {
	timeSource
	opts  Options
	log   hclog.Logger
	clock clock.Clock

	views cluster.Publisher
	fsm   *fsm

	// stored is the view that the whole log gave at Open. Its end may not have been decided.
	stored     cluster.View
	sawLowView atomic.Bool           // a voter has sent a view below the floor
	floorErr   atomic.Pointer[error] // see belowFloor
	older      olderVoters

	running   atomic.Pointer[raftnode.Node] // nil if this is no voter
	restarted chan struct{}                 // Raft has restarted under another server ID
	changes   chan struct{}                 // holds a token while the leader changes the voters
	wake      chan struct{}                 // a voter without a vote has introduced itself
	probes    probes
	polls     polls
	inherited inheritance
	soleHost  bool // see startsAsSoleHost

	store *raftstore.Store // nil without a disk
	layer *raftnet.Layer   // nil if this is no voter
	// placed is when this voter last compared its entry with the others'. enough is when a majority
	// of the first voters was first seen ready to bootstrap the cluster. alone is since when it has
	// been left out. Only the goroutine of runMembership uses the three, and the next two.
	alone  time.Time
	placed time.Time
	enough time.Time
	// blank is the last result of blankDisks, which has been the same since blankSince.
	blank      map[string]cluster.ID
	blankSince time.Time
	// led is set once a leader has answered this voter's claim, or has said that it is not listed.
	led atomic.Bool
	// condition is read by life, and changed by notice alone. changed is notified then.
	condition atomic.Pointer[membership.Life]
	changed   wait.Event
	evidence  evidence
	claims    claims

	logReports logReports
	asked      sync.Map // from the ID of a voter to its lastRequest
	marked     sync.Map // the IDs of the voters that have answered the last mark
	// unlistedAt is when a leader last said that this voter, which stands by, is not listed.
	unlistedAt atomic.Pointer[time.Time]
	// heard is Options.Generation, or else the generation of the voter that was watched first.
	heard   atomic.Pointer[cluster.ID]
	leading atomic.Pointer[leadership]
	// began is notified when Raft makes this voter the leader. interrupted is notified when it
	// cannot go on leading, although Raft may not know that yet.
	began, interrupted wait.Event
	yielded            atomic.Pointer[yielded]
	missing            missing // missing voters, and why they are missing
	// followed is when this voter last learned that another one leads.
	followed atomic.Pointer[time.Time]
	// handingOver holds a token while giveWay prepares a successor and asks it.
	handingOver chan struct{}

	seedsMu sync.Mutex                     // held to change voters, but never across a wait
	seeds   []Peer                         // nodes that answered at Options.Seeds
	voters  atomic.Pointer[[]Peer]         // the voters to ask
	leader  atomic.Pointer[transport.Peer] // the leader, according to others
	turn    atomic.Uint64                  // which voter to ask first while the leader is unknown
	elected wait.Event                     // Raft has learned of a leader
	served  wait.Event                     // the peer in leader has carried out a request
	// watched is the stream of a passive coordinator, or nil. rewatched is notified of a new one.
	watched   atomic.Pointer[watchedVoter]
	rewatched wait.Event
	linksMu   sync.Mutex
	links     map[transport.Peer]*wire.Link
	remove    func()

	ctx    context.Context // for everything that runs
	cancel context.CancelFunc
	wg     sync.WaitGroup
	ending wait.Once
	endErr error
}

var (
	_ cluster.Coordinator = (*Coordinator)(nil)
	_ cluster.Keeper      = (*Coordinator)(nil)
	_ cluster.LeaseWaiter = (*Coordinator)(nil)
	_ cluster.Knower      = (*Coordinator)(nil)
	_ cluster.Explainer   = (*Coordinator)(nil)

	_ cluster.DelayReporter = (*Coordinator)(nil)
)

// Open opens a coordinator. It returns when the local state is loaded, and waits neither for other
// voters nor for a leader. ctx limits Open only.
//
// A voter whose directory is empty, or below feature level 11, first asks the others for their
// releases, for a second at most. If they run an earlier one in a cluster below that level, the
// error matches cluster.ErrFeatureLevel, and the directory stays fit for their release. Explain
// gives the same error on any coordinator that finds this out later.
func Open(ctx context.Context, o Options) (*Coordinator, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	c := &Coordinator{opts: o, log: o.Logger, clock: clock.New(),
		links: map[transport.Peer]*wire.Link{}, handingOver: make(chan struct{}, 1)}
	*private.Of(&c.timeSource) = clustertime.New(private.Of(&o).Wall)
	c.claims.opened, c.claims.last = time.Now(), map[Peer]heardClaim{}
	c.restarted = make(chan struct{}, 1)
	c.changes = make(chan struct{}, 1)
	c.wake = make(chan struct{}, 1)
	c.logReports.heard, c.logReports.decided = map[reportKey]bool{}, map[string]decision{}
	c.voters.Store(&o.Peers)
	if !o.Generation.IsZero() {
		c.heard.Store(&o.Generation)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.fsm = &fsm{views: &c.views, keep: func(cluster.ID) error { return nil },
		fault: func(err error) { c.log.Error("storage fault", "error", err) },
		later: o.later, stop: c.halt}
	if o.votes() {
		if err := c.openVoter(ctx); err != nil {
			c.cancel()
			return nil, fmt.Errorf("open voter %q: %w", o.ID, errors.Join(err, c.closeStore()))
		}
	}
	c.recallTime()
	c.review()
	c.answerSurveys() // first, or askRelease would take this voter for a silent one
	c.remove = o.Transport.Handle(wire.Protocol, c.serve)
	c.wg.Go(c.followLife)
	c.wg.Go(c.keepTime)
	c.wg.Go(c.watchFloor)
	if c.seeksRivals() {
		c.wg.Go(c.callRivals)
	}
	if c.raft() != nil {
		c.wg.Go(c.followLeadership)
		c.wg.Go(c.runMembership)
		c.wg.Go(c.pollLoss)
		c.wg.Go(func() {
			if wait.Sleep(c.ctx, c.soleWait()) == nil {
				c.raft().WatchLeader(c.soleHost)
			}
		})
		c.wg.Go(c.watchHealth)
		if _, ok := o.Transport.(cluster.DelayReporter); ok || c.store != nil {
			c.wg.Go(func() { c.raft().StretchTimeouts(ok) })
		}
	}
	if c.store != nil {
		c.wg.Go(c.exchangeMarks)
	}
	if o.Passive {
		c.wg.Go(c.watchPassively)
	} else {
		c.wg.Go(c.watch)
		c.wg.Go(c.checkPeerAddresses)
	}
	if len(o.Seeds) > 0 {
		c.wg.Go(c.searchSeeds)
	}
	return c, nil
}

// raft returns this voter's Raft, or nil if this is no voter.
func (c *Coordinator) raft() *raftnode.Node { return c.running.Load() }

// followLeadership makes this coordinator lead whenever Raft makes this voter the leader.
func (c *Coordinator) followLeadership() {
	var wg sync.WaitGroup
	defer wg.Wait()
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case leads := <-c.raft().LeaderCh():
			stop()
			wg.Wait()
			stop = func() {}
			if !leads {
				continue
			}
			c.began.Notify()
			ctx, cancel := context.WithCancel(c.ctx)
			stop = cancel
			wg.Go(func() { c.takeOver(ctx) })
		case <-c.restarted:
			stop()
		case <-c.ctx.Done():
			return
		}
	}
}

// takeOver leads until ctx ends. If it cannot begin, it tries again: while Raft considers this
// voter the leader, no other voter leads.
func (c *Coordinator) takeOver(ctx context.Context) {
	for {
		term := c.raft().Term()
		err := c.lead(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		// To lose the lead is no fault. It happens when all hosts stop together.
		if c.raft().IsLeader() && c.raft().Term() == term && !errors.Is(err, errReleaseUntold) {
			c.log.Warn("cannot take over as the leader yet", "error", err)
		}
		if wait.Sleep(ctx, c.opts.Timing.Heartbeat) != nil {
			return
		}
	}
}

// Propose implements cluster.Coordinator.
func (c *Coordinator) Propose(ctx context.Context, cmd cluster.Command) (cluster.View, error) {
	body, err := cluster.EncodeCommand(cmd)
	if err != nil {
		return cluster.View{}, err
	}
	var v cluster.View
	b, err := c.ask(ctx, wire.AskPropose, body, func(l *leadership) (_ []byte, err error) {
		l.endPredecessor(cmd)
		v, err = l.propose(ctx, cmd)
		return nil, err
	})
	if err != nil {
		return cluster.View{}, err
	}
	if b != nil {
		if v, err = cluster.DecodeView(b); err != nil {
			return cluster.View{}, unavailable(err)
		}
		show(&c.views, v)
	}
	return v, nil
}

// View implements cluster.Coordinator.
func (c *Coordinator) View() cluster.View { return c.views.View() }

// Watch implements cluster.Coordinator.
func (c *Coordinator) Watch(ctx context.Context) iter.Seq[cluster.View] {
	return c.views.Watch(ctx)
}

// Lease implements cluster.Keeper.
func (c *Coordinator) Lease() time.Duration { return c.opts.Cluster.Lease }

// Beat implements cluster.Keeper.
func (c *Coordinator) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	var g cluster.Grant
	if err := c.Refusal(); err != nil && b.WantLease {
		return g, unavailable(err)
	}
	body, err := c.ask(ctx, wire.AskBeat, encodeBeat(b), func(l *leadership) (_ []byte, err error) {
		g, err = l.beat(ctx, b)
		return nil, err
	})
	if err == nil && body != nil {
		g, err = decodeGrant(body)
	}
	// A primary stamps and expires entries, so it must know the cluster's time before it serves.
	if err == nil && g.For > 0 {
		if err := c.time().Confirm(ctx); err != nil {
			return cluster.Grant{}, unavailable(fmt.Errorf("ask the voters for the time: %w", err))
		}
	}
	return g, err
}

// Release implements cluster.Keeper.
func (c *Coordinator) Release(ctx context.Context, b cluster.Beat) error {
	_, err := c.ask(ctx, wire.AskRelease, encodeBeat(b),
		func(l *leadership) ([]byte, error) { return nil, l.release(ctx, b) })
	return err
}

// WaitLeaseOver implements cluster.LeaseWaiter.
func (c *Coordinator) WaitLeaseOver(ctx context.Context, g cluster.GroupID) error {
	for {
		var left time.Duration
		body, err := c.ask(ctx, wire.AskLease, g[:], func(l *leadership) (_ []byte, err error) {
			left, err = l.leaseLeft(ctx, g)
			return nil, err
		})
		if err != nil {
			return err
		}
		if body != nil {
			ns, n := binary.Uvarint(body)
			if n <= 0 {
				return fmt.Errorf("%w: no time", ErrProtocol)
			}
			left = time.Duration(min(ns, uint64(cluster.MaxLease)))
		}
		if left <= 0 {
			return nil
		}
		// A stretched lease may be released long before its end.
		if err := wait.SleepOrWake(ctx, min(left, c.Lease()), c.ctx.Done()); err != nil {
			return err
		}
	}
}
