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
	"github.com/hessonite/kv/transport"
)

// Host is one process of a cluster. All methods are safe for concurrent use.
type Host struct {
	cfg       config
	transport transport.Transport
	coord     *consensus.Coordinator
	node      *kv.Node
	joinErr   atomic.Pointer[error] // the outcome of the last try to join

	life  context.Context // ends when Close begins
	end   context.CancelFunc
	loops sync.WaitGroup
	close func() error
}

const (
	handOverTimeout = 10 * time.Second
	signOffTimeout  = 2 * time.Second
)

// Open listens, loads Options.Dir, and returns. It waits for no other host. In the background the
// host votes, joins and syncs, for as long as that takes. ctx bounds only the call to Open.
//
// Wrong options match kv.ErrInvalid. After an error nothing is left open.
func Open(ctx context.Context, o Options) (*Host, error) { return open(ctx, o, listenTCP) }

// listener makes the transport of a host.
type listener func(*config) (transport.Transport, error)

func listenTCP(c *config) (transport.Transport, error) {
	o := transport.TCPOptions{
		NodeID: cluster.NodeID(c.ID), ClusterID: c.Cluster, Advertise: c.Advertise,
		TLSFiles: c.TLSFiles, Logger: c.Logger,
	}
	if err := o.Validate(); err != nil {
		return nil, invalid("%w", err)
	}
	return transport.ListenTCP(c.Listen, o)
}

func open(ctx context.Context, o Options, listen listener) (*Host, error) {
	cfg, err := newConfig(o)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(ctx.Err(), cfg.checkDir()); err != nil {
		return nil, err
	}
	h := &Host{cfg: cfg}
	if h.transport, err = listen(&cfg); err != nil {
		return nil, err
	}
	if h.coord, err = h.openCoordinator(ctx); err != nil {
		return nil, errors.Join(err, h.transport.Close())
	}
	if h.node, err = h.openNode(ctx); err != nil {
		return nil, errors.Join(err, h.coord.Close(), h.transport.Close())
	}
	h.life, h.end = context.WithCancel(context.Background())
	h.close = sync.OnceValue(h.shutdown)
	if err := cfg.claimDir(); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	if cfg.isPeer {
		h.loops.Go(h.stayMember)
	}
	h.loops.Go(h.logObstacles)
	return h, nil
}

func (h *Host) openCoordinator(ctx context.Context) (*consensus.Coordinator, error) {
	o := consensus.Options{
		ID: h.cfg.ID, Transport: h.transport, Peers: h.cfg.peers, Logger: h.cfg.Logger,
		Readmit: true,
	}
	if h.cfg.isPeer {
		o.Dir = filepath.Join(h.cfg.Dir, voterDir)
		o.Returning = h.cfg.lostVotes()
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

// hosted tells a node that a host runs it.
type hosted struct{ *consensus.Coordinator }

func (hosted) Host() hook.Host { return hook.Host{} }

func (h *Host) openNode(ctx context.Context) (*kv.Node, error) {
	o := h.cfg.Node
	o.ID, o.Transport, o.Logger = h.cfg.ID, h.transport, h.cfg.Logger
	o.Coordinator = hosted{h.coord}
	if h.cfg.Dir != "" {
		o.Dir = filepath.Join(h.cfg.Dir, nodeDir)
	}
	return kv.Open(ctx, o)
}

// Node returns the node through which any request may go, also before the host is ready. A request
// waits for a primary and for enough replicas, up to Options.Node.Patience. The host closes the
// node.
func (h *Host) Node() *kv.Node { return h.node }

// Coordinator returns the coordinator, to list, add and remove voters. The host closes it.
func (h *Host) Coordinator() *consensus.Coordinator { return h.coord }

// Close stops the host. A primary first hands over, for at most 10 s. Then the node, the
// coordinator and the transport close. Close takes no context, because that of a signal has ended
// by now. Requests that are under way through this host fail, so stop your own server first.
//
// It is no error if no other host takes over, as when all stop together: the data is on the disk.
// Close is idempotent. When it returns, nothing of the host is running.
func (h *Host) Close() error { return h.close() }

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
	handErr := h.node.Shutdown(ctx)
	cancel()
	h.loops.Wait()
	err := h.node.Close() // repeats the outcome of closing alone
	if handErr != nil && err == nil {
		h.cfg.Logger.Warn("no other host took over", "error", handErr)
	}
	h.signOff(last)
	return errors.Join(err, h.coord.Close(), h.transport.Close())
}

// waitLeaderless returns when ctx ends, or the voters have had no leader for longer than an election
// takes. Then the other hosts have stopped too, and no hand-over can be decided.
func (h *Host) waitLeaderless(ctx context.Context) {
	for led := time.Now(); time.Since(led) < 2*h.coord.Lease() && sleep(ctx, readyPoll); {
		if h.coord.Status().Leader != "" {
			led = time.Now()
		}
	}
}

// signOff removes a host that only forwards from the view. Such hosts often have a new name at each
// start, and the view would grow for ever.
func (h *Host) signOff(s kv.Status) {
	v := h.coord.View()
	me := v.Nodes[cluster.NodeID(s.ID)]
	if _, member := v.GroupOf(me.ID); member || h.cfg.isPeer || me.Incarnation != s.Incarnation {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), signOffTimeout)
	defer cancel()
	if _, err := h.coord.Propose(ctx, cluster.Forget{Node: me.MemberID()}); err != nil {
		h.cfg.Logger.Info("this host stays in the view", "error", err)
	}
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
