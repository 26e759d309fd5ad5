package conn

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// Pool holds the connections over which this node forwards requests: one to each node.
type Pool struct {
	cfg    *config.Config
	state  *state.Shared
	tasks  *wait.Tasks
	mu     sync.Mutex
	m      map[routing.Target]*Client
	dials  map[routing.Target]*pendingDial
	closed bool
}

// pendingDial is a connection that is being made. All requests to that node wait for the same one.
type pendingDial struct {
	done   chan struct{} // closed when client or err is set
	client *Client
	err    error
}

// NewPool returns a pool without connections. Its goroutines belong to tasks.
func NewPool(cfg *config.Config, shared *state.Shared, tasks *wait.Tasks) *Pool {
	return &Pool{cfg: cfg, state: shared, tasks: tasks,
		m: map[routing.Target]*Client{}, dials: map[routing.Target]*pendingDial{}}
}

// Get returns the connection to a node. It makes one if there is none.
func (c *Pool) Get(ctx context.Context, t routing.Target) (*Client, error) {
	t.Group = cluster.GroupID{}
	c.mu.Lock()
	if cl := c.m[t]; cl != nil && cl.alive() {
		c.mu.Unlock()
		if cl.hangs.Load() {
			return nil, kverr.ErrHangs
		}
		return cl, nil
	}
	if c.closed {
		c.mu.Unlock()
		return nil, kverr.ErrClosed
	}
	d := c.dials[t]
	if d == nil {
		d = &pendingDial{done: make(chan struct{})}
		c.dials[t] = d
		c.tasks.Go(func(ctx context.Context) { c.dial(ctx, t, d) })
	}
	c.mu.Unlock()
	select {
	case <-d.done:
		return d.client, d.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// dial makes a connection. It gives up when the view no longer names the node as a primary, because
// a host that hangs accepts connections and then says nothing.
func (c *Pool) dial(ctx context.Context, t routing.Target, d *pendingDial) {
	ctx, cancel := c.cfg.WithTimeout(ctx, c.cfg.ConnectTimeout)
	defer cancel()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		if c.waitReplaced(ctx, t) {
			cancel()
		}
	}()
	began := time.Now()
	s, err := c.cfg.Transport.Dial(ctx, transport.Peer{ID: t.Node, Addr: t.Addr}, wire.ProtoRequest)
	took := time.Since(began)
	cancel()
	<-watched
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(d.done)
	delete(c.dials, t)
	if err == nil && c.closed {
		s.Close()
		err = kverr.ErrClosed
	}
	d.err = err
	if err != nil {
		return
	}
	d.client = &Client{cfg: c.cfg, state: c.state, to: t, took: took,
		stream: s, out: NewSender(s, func() {}), pending: pending{last: firstID},
		gone: make(chan struct{}), asked: make(chan struct{}, 1),
		unconfirmed: make(chan struct{}, 1),
		unreceived:  admit.NewLimiter(linkRounds), unanswered: admit.NewFixedLimiter(maxUnanswered)}
	c.m[t] = d.client
	c.tasks.Go(d.client.run)
}

// waitReplaced waits until the view no longer names the node as a primary. It returns false if ctx
// ends first.
func (c *Pool) waitReplaced(ctx context.Context, t routing.Target) bool {
	for {
		moved := c.state.Moved.Wait()
		if !c.state.Routes.Load().Names(t) {
			return true
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return false
		}
	}
}

// Close closes all connections, and lets no new ones be made.
func (c *Pool) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, cl := range c.m {
		cl.stream.Close()
	}
}
