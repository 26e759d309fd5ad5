package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/transport"
)

// Raft's traffic uses the nodes' transport. So TLS covers it, and injected faults of an in-process
// network affect it too.

// The protocols of Raft's connections, which carry the same data. The first release knows only the
// first protocol. While the feature level is 0, voters of that release are served by it. From level
// 1 on they are refused, because they would skip entries that they cannot read.
const (
	protoRaft  transport.Protocol = "raft"
	protoRaft2 transport.Protocol = "raft2"
)

// A Raft address consists of the voter's seat and its address, because it takes both to dial.

func raftAddress[ID cluster.NodeID | raft.ServerID](id ID, addr string) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + addr)
}

func splitAddress(a raft.ServerAddress) (seat raft.ServerID, addr string) {
	addr = string(a)
	if i := strings.LastIndexByte(addr, '@'); i >= 0 {
		return raft.ServerID(addr[:i]), addr[i+1:]
	}
	return "", addr
}

func peerAt(a raft.ServerAddress) transport.Peer {
	seat, addr := splitAddress(a)
	return transport.Peer{ID: cluster.NodeID(nodeOf(seat)), Addr: addr}
}

// layer is a raft.StreamLayer over a transport. The first frame in each direction of a connection
// carries the cluster's generation. So voters of two clusters that were bootstrapped separately
// refuse each other. It also carries the disk of the seat that is dialled, if that names one.
type layer struct {
	t          transport.Transport
	self       raft.ServerAddress
	generation func() cluster.ID
	level      func() uint32 // the cluster's feature level
	refused    func(peer cluster.NodeID, err error)
	places     func(transport.Peer) []transport.Peer // all addresses where a voter may be
	isFirst    func(peer cluster.NodeID)             // called when a voter runs the first release
	accepted   chan net.Conn
	closed     chan struct{}
	once       sync.Once
	remove     func()
	admitted   atomic.Bool   // incoming connections reach Raft
	silent     atomic.Bool   // nothing is sent any more
	stalls     func() bool   // nothing is sent while it returns true
	part       time.Duration // the time that a request gets for snapshotPart bytes

	delay func() time.Duration // the scheduling delay by which time-outs stretch
	seat  func() raft.ServerID // of this voter
	// vouch decides on a connection to a seat that names no disk.
	vouch func(ctx context.Context, p transport.Peer, generation cluster.ID) error
	// testify returns the body of the first frame to a peer, and hear takes the peer's.
	testify func(to cluster.NodeID) []byte
	hear    func(from cluster.NodeID, generation cluster.ID, body []byte) error

	ctx    context.Context // for dials and first frames; it ends with hangUp
	cancel context.CancelFunc

	mu    sync.Mutex // not held while a connection is closed
	conns map[*conn]struct{}
	cut   bool // connections are closed at once
}

// hangUp ends all connections, and those that begin later. Raft may be sending or receiving a large
// snapshot, and would not end before that.
func (l *layer) hangUp() {
	l.silence()
	l.mu.Lock()
	l.cut = true
	l.mu.Unlock()
	l.cancel()
	l.dismiss()
}

// dismiss undoes admit, and ends all connections.
func (l *layer) dismiss() {
	l.admitted.Store(false)
	l.mu.Lock()
	all := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range all {
		_ = c.Close()
	}
}

// silence stops everything that this voter sends to others, including what it is about to send.
func (l *layer) silence() { l.silent.Store(true) }

var errSilent = errors.New("this voter has stopped, or its disk hangs")

func (l *layer) mute() bool { return l.silent.Load() || l.stalls() }

// admit lets other voters reach Raft. Before that, this voter looks to them as if it did not run.
func (l *layer) admit() { l.admitted.Store(true) }

var _ raft.StreamLayer = (*layer)(nil)

// helloPatience limits the exchange of the first frames.
const helloPatience = 5 * time.Second

func newLayer(t transport.Transport, self raft.ServerAddress, generation func() cluster.ID, level func() uint32, refused func(cluster.NodeID, error)) *layer {
	l := &layer{t: t, self: self, generation: generation, level: level, refused: refused, isFirst: func(cluster.NodeID) {}, stalls: func() bool { return false },
		places: func(p transport.Peer) []transport.Peer { return []transport.Peer{p} }, accepted: make(chan net.Conn), closed: make(chan struct{}), conns: map[*conn]struct{}{}}
	seat, _ := splitAddress(self)
	l.seat = func() raft.ServerID { return seat }
	l.delay = func() time.Duration { return 0 }
	l.vouch = func(context.Context, transport.Peer, cluster.ID) error { return nil }
	l.testify = func(cluster.NodeID) []byte { return nil }
	l.hear = func(cluster.NodeID, cluster.ID, []byte) error { return nil }
	l.ctx, l.cancel = context.WithCancel(context.Background())
	first := t.Handle(protoRaft, func(s transport.Stream) {
		if now := l.level(); now > 0 {
			l.refused(s.Peer().ID, fmt.Errorf("%w: it is of the first release, and the cluster is at level %d; start a newer program there", cluster.ErrFeatureLevel, now))
			return
		}
		l.handle(s)
	})
	second := t.Handle(protoRaft2, l.handle)
	l.remove = func() {
		first()
		second()
	}
	return l
}

// dial opens a stream to a voter of any release. first reports that the stream uses the first
// release's protocol.
func (l *layer) dial(ctx context.Context, to transport.Peer) (s transport.Stream, first bool, err error) {
	s, err = l.t.Dial(ctx, to, protoRaft2)
	if errors.Is(err, transport.ErrNoHandler) && l.level() == 0 {
		if s, err = l.t.Dial(ctx, to, protoRaft); err == nil {
			l.isFirst(to.ID)
		}
		return s, true, err
	}
	return s, false, err
}

// handle accepts a connection, and keeps its stream open until Raft closes the connection.
func (l *layer) handle(s transport.Stream) {
	if !l.admitted.Load() || l.mute() {
		return
	}
	ctx, cancel := sched.WithTimeout(l.ctx, helloPatience, l.delay)
	defer cancel()
	seat := l.seat()
	if err := l.greet(ctx, s, diskOf(seat)); err != nil {
		l.refused(s.Peer().ID, err)
		if s.CloseWrite() == nil { // so that the other end learns of it too
			_, _ = s.Recv(ctx)
		}
		return
	}
	c := newConn(s, l)
	if !l.admitted.Load() || l.seat() != seat { // dismiss has missed it
		_ = c.Close()
		return
	}
	select {
	case l.accepted <- c:
		<-c.done
	case <-l.closed:
	}
}

// greet exchanges the first frames. It returns an error if the peer belongs to another cluster, if
// the two ends mean different disks, or if this voter lacks what the peer knows it to have had.
func (l *layer) greet(ctx context.Context, s transport.Stream, disk cluster.ID) error {
	hello := transport.Frame{Head: seatHello(l.generation(), disk), Body: l.testify(s.Peer().ID)}
	if err := s.Send(ctx, hello); err != nil {
		return err
	}
	f, err := s.Recv(ctx)
	if err != nil {
		return err
	}
	theirs, meant, err := readSeatHello(f.Head)
	if err != nil {
		return err
	}
	if ours := l.generation(); !ours.IsZero() && !theirs.IsZero() && ours != theirs {
		return fmt.Errorf("%w: node %q is of generation %s, this node of %s; two clusters that were both bootstrapped cannot become one", ErrOtherCluster, s.Peer().ID, theirs, ours)
	}
	switch {
	case meant != disk:
		return fmt.Errorf("node %q: %w", s.Peer().ID, errOtherDisk)
	case disk.IsZero():
		if err := l.vouch(ctx, s.Peer(), theirs); err != nil {
			return err
		}
	}
	return l.hear(s.Peer().ID, theirs, f.Body)
}

var errOtherDisk = errors.New("the connection is meant for another disk")

const (
	helloFormat     = 1 // followed by the generation
	seatHelloFormat = 2 // followed by the generation and a disk
)

func seatHello(g, disk cluster.ID) []byte {
	if disk.IsZero() {
		return helloFrame(g)
	}
	return slices.Concat([]byte{seatHelloFormat}, g[:], disk[:])
}

func readSeatHello(b []byte) (g, disk cluster.ID, err error) {
	if len(b) == 1+len(g)+len(disk) && b[0] == seatHelloFormat {
		return cluster.ID(b[1:]), cluster.ID(b[1+len(g):]), nil
	}
	g, err = readHello(b)
	return g, disk, err
}

func helloFrame(g cluster.ID) []byte { return append([]byte{helloFormat}, g[:]...) }

func readHello(b []byte) (g cluster.ID, err error) {
	if len(b) != 1+len(g) || b[0] != helloFormat {
		return g, fmt.Errorf("%w: a first frame of %d bytes", ErrProtocol, len(b))
	}
	copy(g[:], b[1:])
	return g, nil
}

// dialAnywhere dials a voter at each address where it may be.
func (l *layer) dialAnywhere(a raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, sched.Stretch(timeout, l.delay()))
	defer cancel()
	seat, _ := splitAddress(a)
	return anywhere(ctx, l.places(peerAt(a)),
		func(ctx context.Context, p transport.Peer) (net.Conn, error) {
			return l.dialAt(ctx, p, diskOf(seat))
		}, func(c net.Conn) { _ = c.Close() })
}

func (l *layer) dialAt(ctx context.Context, p transport.Peer, disk cluster.ID) (net.Conn, error) {
	if l.mute() {
		return nil, errSilent
	}
	s, first, err := l.dial(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := l.greet(ctx, s, disk); err != nil {
		if errors.Is(err, ErrOtherCluster) {
			l.refused(s.Peer().ID, err)
		}
		return nil, errors.Join(err, s.Close())
	}
	c := newConn(s, l)
	if first {
		c.level = l.level
	}
	return c, nil
}

// Accept implements net.Listener.
func (l *layer) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (l *layer) Addr() net.Addr { return netAddr(raftAddress(l.seat(), peerAt(l.self).Addr)) }

// Close implements net.Listener. Raft itself closes the connections that it has accepted.
func (l *layer) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

type netAddr raft.ServerAddress

func (netAddr) Network() string  { return "hessonite" }
func (a netAddr) String() string { return string(a) }

// conn is a net.Conn over a stream. It carries a stream of bytes, in frames of any size.
type conn struct {
	s    transport.Stream
	of   *layer
	rest transport.Frame // the frame that Read is returning
	at   int
	done chan struct{}
	once sync.Once
	// level is nil, except for a connection that must end when the cluster leaves feature level 0.
	level func() uint32

	readBy, writeBy atomic.Pointer[time.Time]
}

func newConn(s transport.Stream, of *layer) *conn {
	c := &conn{s: s, of: of, done: make(chan struct{})}
	of.mu.Lock()
	of.conns[c] = struct{}{}
	cut := of.cut
	of.mu.Unlock()
	if cut {
		_ = c.Close()
	}
	return c
}

// maxChunk is the most bytes that one frame carries.
const maxChunk = 64 << 10

func (c *conn) deadline(t *time.Time) (context.Context, context.CancelFunc) {
	if t == nil || t.IsZero() {
		return context.WithCancel(context.Background())
	}
	return sched.WithTimeout(context.Background(), time.Until(*t), c.of.delay)
}

func timedOut(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return os.ErrDeadlineExceeded
	}
	return err
}

func (c *conn) Read(p []byte) (int, error) {
	for c.at == len(c.rest.Body) {
		c.rest.Release()
		c.rest, c.at = transport.Frame{}, 0
		ctx, cancel := c.deadline(c.readBy.Load())
		f, err := c.s.Recv(ctx)
		cancel()
		if err != nil {
			return 0, timedOut(err)
		}
		c.rest = f
	}
	n := copy(p, c.rest.Body[c.at:])
	c.at += n
	return n, nil
}

func (c *conn) Write(p []byte) (int, error) {
	if c.level != nil && c.level() > 0 {
		return 0, fmt.Errorf("%w: this connection is of level 0", cluster.ErrFeatureLevel)
	}
	n := 0
	for n < len(p) {
		if c.of.mute() {
			return n, errSilent
		}
		chunk := append([]byte(nil), p[n:min(n+maxChunk, len(p))]...) // the stream owns it
		ctx, cancel := c.deadline(c.writeBy.Load())
		err := c.s.Send(ctx, transport.Frame{Body: chunk})
		cancel()
		if err != nil {
			return n, timedOut(err)
		}
		n += len(chunk)
	}
	return n, nil
}

func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.done)
		c.of.mu.Lock()
		defer c.of.mu.Unlock()
		delete(c.of.conns, c)
	})
	return c.s.Close()
}

func (c *conn) LocalAddr() net.Addr { return netAddr(c.of.self) }
func (c *conn) RemoteAddr() net.Addr {
	p := c.s.Peer()
	return netAddr(raftAddress(p.ID, p.Addr))
}

func (c *conn) SetDeadline(t time.Time) error {
	c.readBy.Store(&t)
	c.writeBy.Store(&t)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.readBy.Store(&t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeBy.Store(&t)
	return nil
}
