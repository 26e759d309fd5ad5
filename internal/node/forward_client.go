package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/transport"
)

// clients holds the connections over which this node forwards requests: one to each node.
type clients struct {
	n      *Node
	mu     sync.Mutex
	m      map[routing.Target]*client
	dials  map[routing.Target]*dialling
	closed bool
}

// dialling is a connection that is being made. All requests to that node wait for the same one.
type dialling struct {
	done   chan struct{} // closed when client or err is set
	client *client
	err    error
}

// client multiplexes requests over one stream. Each caller sends its own request. One goroutine
// receives the answers and passes them on.
type client struct {
	n      *Node
	to     routing.Target
	stream transport.Stream
	out    *sender
	gone   chan struct{} // closed when the stream has ended, after err was set
	err    error
	asked  chan struct{} // has an item if a request was sent since watch last looked
	took   time.Duration // how long connecting took: the peer may be far away
	heard  atomic.Uint64 // number of answers received
	hangs  atomic.Bool   // the peer has not answered lately, and did not answer a hello either

	mu      sync.Mutex
	next    uint64
	pending map[uint64]*reply
	// spare holds used *reply values. It belongs to the client, because a channel must not leave
	// the testing/synctest bubble that it was made in.
	spare sync.Pool
}

// reply receives the answer to one request.
type reply struct {
	id    uint64
	done  chan struct{} // buffered, so that a send to it never blocks
	frame transport.Frame
	came  bool // false when done is signalled: the connection ended, and the answer is lost
}

// reply returns a new or a used reply.
func (c *client) reply() *reply {
	if w, ok := c.spare.Get().(*reply); ok {
		w.frame, w.came = transport.Frame{}, false
		return w
	}
	return &reply{done: make(chan struct{}, 1)}
}

func newClients(n *Node) clients {
	return clients{n: n, m: map[routing.Target]*client{}, dials: map[routing.Target]*dialling{}}
}

// get returns the connection to a node. It makes one if there is none.
func (c *clients) get(ctx context.Context, t routing.Target) (*client, error) {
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
		d = &dialling{done: make(chan struct{})}
		c.dials[t] = d
		c.n.tasks.Go(func(ctx context.Context) { c.dial(ctx, t, d) })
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
func (c *clients) dial(ctx context.Context, t routing.Target, d *dialling) {
	ctx, cancel := c.n.cfg.WithTimeout(ctx, c.n.cfg.ConnectTimeout)
	defer cancel()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		if c.n.waitReplaced(ctx, t) {
			cancel()
		}
	}()
	began := time.Now()
	s, err := c.n.cfg.Transport.Dial(ctx, transport.Peer{ID: t.Node, Addr: t.Addr}, wire.ProtoRequest)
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
	if d.err = err; err != nil {
		return
	}
	d.client = &client{n: c.n, to: t, stream: s, out: newSender(s, func() {}), took: took,
		gone: make(chan struct{}), asked: make(chan struct{}, 1), pending: map[uint64]*reply{}}
	c.m[t] = d.client
	c.n.tasks.Go(d.client.run)
}

// waitReplaced waits until the view no longer names the node as a primary. It returns false if ctx
// ends first.
func (n *Node) waitReplaced(ctx context.Context, t routing.Target) bool {
	for {
		moved := n.state.Moved.Wait()
		if !n.state.Routes.Load().Names(t) {
			return true
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return false
		}
	}
}

func (c *client) alive() bool {
	select {
	case <-c.gone:
		return false
	default:
		return true
	}
}

func (c *clients) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, cl := range c.m {
		cl.stream.Close()
	}
}

// run serves the stream until it ends. Then it tells every caller that its answer is lost.
func (c *client) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { c.stream.Close() })
	defer stop()
	sending := make(chan struct{})
	go func() {
		defer close(sending)
		c.out.run(ctx)
	}()
	watching := make(chan struct{})
	go func() {
		defer close(watching)
		c.watch(ctx)
	}()
	err := c.receive(ctx)
	cancel()
	<-sending
	<-watching
	c.stream.Close()
	c.mu.Lock()
	c.err = err
	close(c.gone)
	for _, w := range c.pending {
		w.done <- struct{}{}
	}
	c.pending = nil
	c.mu.Unlock()
}

// watch finds out whether the peer hangs while callers wait for its answers. A peer that hangs gets
// no further requests. When the view names another primary in its place, watch closes the
// connection, so that callers stop waiting for it.
func (c *client) watch(ctx context.Context) {
	for {
		select {
		case <-c.asked:
		case <-ctx.Done():
			return
		}
		if c.listen(ctx) {
			c.stream.Close()
			return
		}
	}
}

// listen watches the peer while callers wait for answers, or while it hangs. It returns true if the
// peer hangs and is no longer a primary: waiting for it is in vain.
func (c *client) listen(ctx context.Context) bool {
	lease := c.n.cfg.Lease()
	least := max(lease/4, time.Millisecond)
	t := time.NewTimer(least)
	defer t.Stop()
	for heard, pause := c.heard.Load(), least; c.waited() || c.hangs.Load(); t.Reset(pause) {
		moved := c.n.state.Moved.Wait()
		if !c.hangs.Load() {
			moved = nil // a live peer answers what it has begun, even if another node leads by now
		} else if !c.n.state.Routes.Load().Names(c.to) {
			return true
		}
		select {
		case <-t.C:
		case <-moved:
			continue
		case <-ctx.Done():
			return false
		}
		if now := c.heard.Load(); now != heard {
			heard, pause = now, least
			c.hangs.Store(false)
			continue
		}
		if c.n.cfg.Delays().Hosts[c.to.Node.Host()] > 0 { // it has just said that it is slow
			c.hangs.Store(false)
			continue
		}
		// Connecting and getting an answer should take no more than a few times as long as
		// connecting took before.
		pctx, cancel := sched.WithTimeout(ctx, max(least, min(3*c.took, lease)),
			func() time.Duration { return c.n.cfg.Delays().With(c.to.Node) })
		there := c.n.cfg.Greeter().IsThere(pctx, transport.Peer{ID: c.to.Node, Addr: c.to.Addr})
		cancel()
		c.hangs.Store(!there)
		if there { // alive, but slow
			pause = max(min(2*pause, lease), least)
		} else {
			pause = least
		}
	}
	return false
}

// waited reports whether a caller waits for an answer.
func (c *client) waited() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) > 0
}

func (c *client) receive(ctx context.Context) error {
	for {
		f, err := c.stream.Recv(ctx)
		if err != nil {
			return kverr.Both(transport.ErrBroken, err)
		}
		c.heard.Add(1)
		h := codec.Decoder{B: f.Head}
		id := h.U64()
		if h.End() != nil {
			return h.Err
		}
		c.mu.Lock()
		w := c.pending[id]
		delete(c.pending, id)
		c.mu.Unlock()
		if w != nil {
			w.frame, w.came = f, true
			w.done <- struct{}{}
		}
	}
}

// send sends a request. If it returns an error, not a byte of the request was sent.
func (c *client) send(ctx context.Context, w *reply, head codec.Encoder, body []byte) error {
	c.mu.Lock()
	if c.pending == nil {
		c.mu.Unlock()
		return c.unsent()
	}
	c.next++
	w.id = c.next
	c.pending[w.id] = w
	c.mu.Unlock()
	select {
	case c.asked <- struct{}{}:
	default:
	}
	head.U64(w.id)
	if c.out.send(ctx, c.gone, transport.Frame{Head: head.B, Body: body}) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		c.forget(w)
		return err
	}
	return c.unsent()
}

// unsent returns the error of a request that was not sent before the connection ended.
func (c *client) unsent() error {
	return fmt.Errorf("%w: %w: %w", kverr.ErrNoOwner, kverr.ErrNoPrimary, c.err)
}

func (c *client) forget(w *reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pending, w.id)
}
