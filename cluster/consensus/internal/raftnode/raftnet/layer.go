package raftnet

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/transport"
)

// Protocol is that of Raft's connections.
const Protocol transport.Protocol = "raft2"

// Env is what a Layer needs of its voter. Generation is required.
type Env struct {
	Generation func() cluster.ID
	ServerID   func() serverid.ID                    // of this voter
	Addresses  func(transport.Peer) []transport.Peer // all addresses where a voter may be
	Stalled    func() bool                           // nothing is sent while it returns true
	Delay      func() time.Duration                  // by which time-outs stretch
	// PartTimeout is the time that a request gets for PartSize bytes.
	PartTimeout time.Duration

	// Authorize accepts or rejects a connection to a server ID that names no disk.
	Authorize func(ctx context.Context, p transport.Peer, generation cluster.ID) error
	// HelloBody returns the body of the hello frame to a peer. OnHello gets the body of the peer's,
	// and rejects the connection if it returns an error.
	HelloBody func(to cluster.NodeID) []byte
	OnHello   func(from cluster.NodeID, generation cluster.ID, body []byte) error
	// OnRefusal is called for a connection that was rejected, or that ended before its hello.
	OnRefusal func(peer cluster.NodeID, err error)
	// CheckPeer returns an error while nothing may pass to or from a peer.
	CheckPeer func(cluster.NodeID) error
}

func (e Env) withDefaults(self serverid.Address) Env {
	if e.ServerID == nil {
		id, _ := self.Split()
		e.ServerID = func() serverid.ID { return id }
	}
	if e.Addresses == nil {
		e.Addresses = func(p transport.Peer) []transport.Peer { return []transport.Peer{p} }
	}
	if e.Stalled == nil {
		e.Stalled = func() bool { return false }
	}
	if e.Delay == nil {
		e.Delay = func() time.Duration { return 0 }
	}
	if e.Authorize == nil {
		e.Authorize = func(context.Context, transport.Peer, cluster.ID) error { return nil }
	}
	if e.HelloBody == nil {
		e.HelloBody = func(cluster.NodeID) []byte { return nil }
	}
	if e.OnHello == nil {
		e.OnHello = func(cluster.NodeID, cluster.ID, []byte) error { return nil }
	}
	if e.OnRefusal == nil {
		e.OnRefusal = func(cluster.NodeID, error) {}
	}
	if e.CheckPeer == nil {
		e.CheckPeer = func(cluster.NodeID) error { return nil }
	}
	return e
}

// PartSize is the part of a snapshot for which a voter gets the time of one request. A whole
// snapshot gets the sum, so it arrives even over a slow link.
const PartSize = 8 << 10

// Layer is a raft.StreamLayer over a transport. The first frame in each direction of a connection
// carries the cluster's generation. So voters of two clusters that were bootstrapped separately
// refuse each other. It also carries the disk of the server ID that is dialled, if that names one.
type Layer struct {
	t        transport.Transport
	self     serverid.Address
	env      Env
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
	remove   func()
	admitted atomic.Bool // incoming connections reach Raft
	silent   atomic.Bool // nothing is sent any more

	ctx    context.Context // for dials and first frames; it ends with HangUp
	cancel context.CancelFunc

	mu    sync.Mutex // not held while a connection is closed
	conns map[*conn]struct{}
	cut   bool // connections are closed at once
}

// HangUp ends all connections, and those that begin later. Raft may be sending or receiving a large
// snapshot, and would not end before that.
func (l *Layer) HangUp() {
	l.Silence()
	l.mu.Lock()
	l.cut = true
	l.mu.Unlock()
	l.cancel()
	l.Dismiss()
}

// Dismiss undoes Admit, and ends all connections.
func (l *Layer) Dismiss() {
	l.admitted.Store(false)
	l.mu.Lock()
	all := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range all {
		_ = c.Close()
	}
}

// Silence stops everything that this voter sends to others, including what it is about to send.
func (l *Layer) Silence() { l.silent.Store(true) }

var errSilent = errors.New("this voter has stopped, or its disk hangs")

func (l *Layer) mute() bool { return l.silent.Load() || l.env.Stalled() }

// Admit lets other voters reach Raft. Before that, this voter looks to them as if it did not run.
func (l *Layer) Admit() { l.admitted.Store(true) }

var _ raft.StreamLayer = (*Layer)(nil)

// helloTimeout limits the exchange of the first frames.
const helloTimeout = 5 * time.Second

// New registers Raft's protocol with t. Incoming connections reach Raft only after Admit.
func New(t transport.Transport, self serverid.Address, env Env) *Layer {
	l := &Layer{t: t, self: self, env: env.withDefaults(self), accepted: make(chan net.Conn),
		closed: make(chan struct{}), conns: map[*conn]struct{}{}}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.remove = t.Handle(Protocol, l.handle)
	return l
}

// Unregister undoes the registration of New. It waits for the connections that Raft has accepted.
func (l *Layer) Unregister() { l.remove() }

// handle accepts a connection, and keeps its stream open until Raft closes the connection.
func (l *Layer) handle(s transport.Stream) {
	if !l.admitted.Load() || l.mute() || l.env.CheckPeer(s.Peer().ID) != nil {
		return
	}
	ctx, cancel := sched.WithTimeout(l.ctx, helloTimeout, l.env.Delay)
	defer cancel()
	id := l.env.ServerID()
	if err := l.greet(ctx, s, id.Disk()); err != nil {
		l.env.OnRefusal(s.Peer().ID, err)
		if s.CloseWrite() == nil { // so that the other end learns of it too
			_, _ = s.Recv(ctx)
		}
		return
	}
	c := newConn(s, l)
	if !l.admitted.Load() || l.env.ServerID() != id { // Dismiss has missed it
		_ = c.Close()
		return
	}
	select {
	case l.accepted <- c:
		<-c.done
	case <-l.closed:
	}
}

// dialAnywhere dials a voter at each address where it may be.
func (l *Layer) dialAnywhere(a serverid.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, sched.Stretch(timeout, l.env.Delay()))
	defer cancel()
	id, _ := a.Split()
	return fanout.First(ctx, l.env.Addresses(a.Peer()),
		func(ctx context.Context, p transport.Peer) (net.Conn, error) {
			return l.DialAt(ctx, p, id.Disk())
		}, func(c net.Conn) { _ = c.Close() })
}

// DialAt dials a voter at one address. The connection is meant for disk, unless that is zero.
func (l *Layer) DialAt(ctx context.Context, p transport.Peer, disk cluster.ID) (net.Conn, error) {
	if l.mute() {
		return nil, errSilent
	}
	if err := l.env.CheckPeer(p.ID); err != nil {
		return nil, err
	}
	s, err := l.t.Dial(ctx, p, Protocol)
	if err != nil {
		return nil, err
	}
	if err := l.greet(ctx, s, disk); err != nil {
		if errors.Is(err, wire.ErrOtherCluster) {
			l.env.OnRefusal(s.Peer().ID, err)
		}
		return nil, errors.Join(err, s.Close())
	}
	return newConn(s, l), nil
}

// Accept implements net.Listener.
func (l *Layer) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (l *Layer) Addr() net.Addr { return netAddr(l.env.ServerID().At(l.self.Peer().Addr)) }

// Close implements net.Listener. Raft itself closes the connections that it has accepted.
func (l *Layer) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}
