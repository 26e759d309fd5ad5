package kvhost

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/mux"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// Host is one process of a cluster. All methods are safe for concurrent use.
type Host struct {
	cfg       settings
	transport transport.Transport
	coord     *consensus.Coordinator
	mux       *mux.Mux  // of transport, for the nodes
	shared    hook.Host // by the nodes
	node      *kv.Node  // the first
	round     atomic.Pointer[round]
	served    atomic.Pointer[time.Time] // when only the feature level was first seen lacking
	change    change                    // of the peers

	mu       sync.Mutex
	nodes    map[int]*kv.Node // by number
	contacts map[string]contact

	life  context.Context // ends when Close begins
	end   context.CancelFunc
	loops sync.WaitGroup

	closing       wait.Once
	closeErr      error
	ownsTransport bool   // the host has started it, and closes it
	stopReports   func() // nil unless the host answers for its reports
}

const (
	handOverTimeout = 10 * time.Second // not stretched: supervisors wait for a fixed time
	signOffTimeout  = 2 * time.Second
)

// Open listens, loads Options.Dir, and returns. It waits for no other host. In the background the
// host votes, joins and syncs, for as long as that takes. ctx bounds only the call to Open.
//
// Wrong options match kv.ErrInvalid. After an error nothing is left open.
func Open(ctx context.Context, o Options) (*Host, error) {
	cfg, err := newConfig(o)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(ctx.Err(), cfg.checkDir()); err != nil {
		return nil, err
	}
	if err := cfg.checkOldPeer(); err != nil {
		return nil, err
	}
	h := &Host{cfg: cfg, nodes: map[int]*kv.Node{}, contacts: map[string]contact{}}
	h.shared.Budget = config.NewBudget(cfg.Node.SyncBytesPerSecond)
	h.shared.Nodes, h.shared.Worker = h.Nodes, cfg.isWorker()
	h.shared.Plan = h.planSummary
	if h.transport, err = cfg.listen(); err != nil {
		return nil, err
	}
	h.ownsTransport = cfg.Transport == nil
	h.mux = mux.New(h.transport, cluster.NodeID(cfg.ID))
	// New peers found no cluster while this host listens.
	if err := h.cfg.adopt(ctx); err != nil {
		return nil, errors.Join(err, h.closeTransport())
	}
	h.change.begin(&h.cfg)
	if h.coord, err = h.openCoordinator(ctx); err != nil {
		return nil, errors.Join(err, h.closeTransport())
	}
	if h.node, err = h.openNode(ctx, 1); err != nil {
		return nil, errors.Join(err, h.coord.Close(), h.closeTransport())
	}
	h.life, h.end = context.WithCancel(context.Background())
	if err = cfg.claimDir(h.cfg.noted); err == nil {
		err = h.reopenNodes(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, h.Close())
	}
	h.startLoops()
	return h, nil
}

func (h *Host) startLoops() {
	h.round.Store(&round{})
	if h.cfg.Dir != "" {
		h.stopReports = h.transport.Handle(protoReport, h.serveReports)
		h.loops.Go(h.balance)
		h.loops.Go(h.logProgress)
		h.loops.Go(h.mendStores)
		h.loops.Go(h.followPeers)
		h.loops.Go(h.forgetDeparted)
	}
	if !h.cfg.isWorker() {
		h.loops.Go(h.tendVotes)
	}
	h.loops.Go(h.warnOfOptions)
	h.loops.Go(h.logObstacles)
}

func (h *Host) openCoordinator(ctx context.Context) (*consensus.Coordinator, error) {
	o := consensus.Options{
		ID: h.cfg.ID, Transport: h.transport, Peers: h.cfg.peers, Logger: h.cfg.Logger,
		Readmit: true, Passive: h.cfg.isWorker(),
	}
	*private.Of(&o) = private.Of(&h.cfg.Node).Voter
	if h.cfg.Dir != "" {
		o.StandBy, o.Voter = true, !h.cfg.isPeer
		o.Dir = filepath.Join(h.cfg.Dir, voterDir)
		o.Returning = h.cfg.WaitForAllPeers || h.cfg.lostVotes()
	}
	c, err := consensus.Open(ctx, o)
	return c, voterError(err)
}

// voterError lets an error of the voter match what the node returns for the same fault. So a caller
// need not know which of the two noticed it first.
func voterError(err error) error {
	switch {
	case errors.Is(err, cluster.ErrInvalid):
		return alias{err, kv.ErrInvalid}
	case errors.Is(err, consensus.ErrLocked):
		return fmt.Errorf("%w: %w", kv.ErrStorage, alias{err, kv.ErrLocked})
	case errors.Is(err, consensus.ErrDamaged):
		return fmt.Errorf("%w: %w", kv.ErrStorage, alias{err, kv.ErrDamaged})
	}
	return err
}

// alias is an error that matches a second one, without the text of that.
type alias struct {
	error
	also error
}

func (a alias) Unwrap() []error { return []error{a.error, a.also} }

// Node returns the node through which any request may go, also before the host is ready. A request
// waits for a primary and for enough replicas, up to Options.Node.Patience. It is the same node
// for the life of the host, wherever copies move. The host closes it.
func (h *Host) Node() *kv.Node { return h.node }

// Coordinator returns the coordinator, to list, add and remove voters. The host closes it.
func (h *Host) Coordinator() *consensus.Coordinator { return h.coord }

// Close stops the host. Its primaries first hand over, for at most 10 s. Then the nodes, the
// coordinator and the host's own transport close. Close takes no context, because that of a signal
// has ended by now. Requests that are under way through this host fail, so stop your own server
// first.
//
// It is no error if no other host takes over, as when all stop together: the data is on the disk.
// Close is idempotent. When it returns, nothing of the host is running.
func (h *Host) Close() error {
	h.closing.Do(func() { h.closeErr = h.shutdown() })
	return h.closeErr
}

func (h *Host) shutdown() error {
	h.end()
	h.loops.Wait()
	last := h.node.Status()
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	h.loops.Go(func() {
		h.waitLeaderless(ctx)
		cancel()
	})
	handErr := h.shutNodesDown(ctx)
	cancel()
	h.loops.Wait()
	err := inParallel(h.Nodes(), (*kv.Node).Close) // repeats the outcome of closing alone
	if handErr != nil && err == nil {
		h.cfg.Logger.Warn("no other host took over", "error", handErr)
	}
	h.signOff(last)
	h.leaveView()
	return errors.Join(err, h.coord.Close(), h.closeTransport())
}

// shutNodesDown hands all groups over at once. Before a split, a primary may have a replica on its
// own host. That one closes first, so that it does not take over.
func (h *Host) shutNodesDown(ctx context.Context) error {
	var siblings, rest []*kv.Node
	for _, n := range h.Nodes() {
		if s := n.Status(); s.Primary != s.ID && cluster.NodeID(s.Primary).Host() == h.cfg.ID {
			siblings = append(siblings, n)
		} else {
			rest = append(rest, n)
		}
	}
	shut := func(n *kv.Node) error { return n.Shutdown(ctx) }
	return errors.Join(inParallel(siblings, shut), inParallel(rest, shut))
}

// waitLeaderless returns when ctx ends, or the voters have had no leader for longer than an
// election takes. Then the other hosts have stopped too, and no hand-over can be decided.
func (h *Host) waitLeaderless(ctx context.Context) {
	election := 2 * h.coord.Lease()
	for led := time.Now(); time.Since(led) < h.stretch(election) && sleep(ctx, readyPoll); {
		if h.coord.Status().Leader != "" {
			led = time.Now()
		}
	}
}

// signOff removes a host without data from the view. Such hosts often have a new name at each
// start, and a leader of the previous release does not forget them.
func (h *Host) signOff(s kv.Status) {
	v := h.coord.View()
	me := v.Nodes[cluster.NodeID(s.ID)]
	_, member := v.GroupOf(me.ID)
	if _, holds := v.Hosts[s.ID]; holds || member || h.cfg.isPeer ||
		me.Incarnation != s.Incarnation {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.stretch(signOffTimeout))
	defer cancel()
	if _, err := h.coord.Propose(ctx, cluster.Forget{Node: me.MemberID()}); err != nil {
		h.cfg.Logger.Info("this host stays in the view", "error", err)
	}
}

// stretch lengthens a time-out while a host is starved. Such a host is slow, not gone.
func (h *Host) stretch(d time.Duration) time.Duration {
	return sched.Stretch(d, cluster.DelaysOf(h.transport).Max())
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
