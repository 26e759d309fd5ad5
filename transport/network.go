package transport

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Defaults that the in-process network and TCP share.
const (
	// defaultMaxFrame is the size limit of a frame, head and body together. It leaves space for the
	// largest value (64 MiB) and what is sent with it.
	defaultMaxFrame = 65 << 20
	// defaultHeartbeat is how long an end sends nothing before it sends a heartbeat.
	defaultHeartbeat = time.Second
	// DefaultIdleTimeout is how long the peer may be silent before the stream breaks.
	DefaultIdleTimeout = 5 * time.Second
	// DefaultHandshakeTimeout limits the opening of a stream, even if the context allows more time.
	DefaultHandshakeTimeout = 10 * time.Second
	// defaultQueueBytes is how many bytes each direction of a stream queues at an end before Send
	// blocks.
	defaultQueueBytes = 1 << 20
	// defaultQueueFrames is how many frames each direction of a stream queues at an end before Send
	// blocks.
	defaultQueueFrames = 1024
)

// Network connects transports within a process, and injects faults on demand. Frames are handed
// over without copying: the receiver gets the slices that were sent. Streams fail in the same ways
// as over TCP: by a reset from the other end, or by silence when the link is partitioned or hangs.
//
// A Network works in a testing/synctest bubble. It uses timers and channels, but no I/O, and no
// goroutines except those of handlers.
//
// All methods are safe for concurrent use. None waits for a handler, so handlers and Interceptors
// may call all of them.
type Network struct {
	o networkOptions

	intercept atomic.Pointer[Interceptor]

	mu       sync.Mutex          // innermost: may be taken with memConn.mu held
	nodes    map[string]*memNode // by address
	links    map[[2]cluster.NodeID]*link
	isolated map[cluster.NodeID]bool
	conns    map[*memConn]struct{}
	changed  chan struct{} // closed and replaced when a fault changes, to wake dials
}

type networkOptions struct {
	seed        uint64
	latency     time.Duration
	idle        time.Duration
	dialTimeout time.Duration
	refuse      bool
	maxFrame    int
	queueBytes  int
	queueFrames int
}

// NetworkOption changes the behaviour of a Network.
type NetworkOption func(*networkOptions)

// WithSeed seeds the random choices of Drop. The default is 1. Each link has its own random source,
// so traffic on one link does not influence another.
func WithSeed(seed uint64) NetworkOption { return func(o *networkOptions) { o.seed = seed } }

// WithLatency delays every frame on every link, even after Heal. The default is none.
func WithLatency(d time.Duration) NetworkOption { return func(o *networkOptions) { o.latency = d } }

// WithIdleTimeout sets how long a link may be silent, because it is partitioned or hangs, before
// its streams break. The default is DefaultIdleTimeout, as over TCP. With 0 they never break by
// themselves.
func WithIdleTimeout(d time.Duration) NetworkOption { return func(o *networkOptions) { o.idle = d } }

// WithDialTimeout limits Dial, even if its context allows more time. The default is
// DefaultHandshakeTimeout. 0 means no limit.
func WithDialTimeout(d time.Duration) NetworkOption {
	return func(o *networkOptions) { o.dialTimeout = d }
}

// WithRefusedDials makes Dial across a partition fail at once with ErrUnreachable. Without it, such
// a Dial hangs, as it does when packets are lost.
func WithRefusedDials() NetworkOption { return func(o *networkOptions) { o.refuse = true } }

// WithQueue limits what each direction of a stream queues before Send blocks. The defaults are
// 1 MiB and 1024. An empty queue accepts a frame of any size.
func WithQueue(bytes, frames int) NetworkOption {
	return func(o *networkOptions) { o.queueBytes, o.queueFrames = bytes, max(frames, 1) }
}

// NewNetwork returns a network without nodes and without faults.
func NewNetwork(opts ...NetworkOption) *Network {
	o := networkOptions{
		seed: 1, idle: DefaultIdleTimeout, dialTimeout: DefaultHandshakeTimeout,
		maxFrame: defaultMaxFrame, queueBytes: defaultQueueBytes, queueFrames: defaultQueueFrames,
	}
	for _, opt := range opts {
		opt(&o)
	}
	return &Network{
		o:        o,
		nodes:    make(map[string]*memNode),
		links:    make(map[[2]cluster.NodeID]*link),
		isolated: make(map[cluster.NodeID]bool),
		conns:    make(map[*memConn]struct{}),
		changed:  make(chan struct{}),
	}
}

// Node returns the transport of a node, at the address "mem://" followed by its ID. While that
// transport is open, each call returns the same one. After it was closed or killed, the next call
// returns a new one, as for a restarted process.
func (n *Network) Node(id cluster.NodeID) Transport {
	addr := memAddr(id)
	n.mu.Lock()
	defer n.mu.Unlock()
	if nd := n.nodes[addr]; nd != nil {
		return nd
	}
	return n.addLocked(MemoryOptions{NodeID: id, Addr: addr})
}

// MemoryOptions describe a node of a Network in more detail than Node allows.
type MemoryOptions struct {
	NodeID cluster.NodeID
	// ClusterID is the cluster of the node. Nodes with different ClusterIDs refuse each other
	// (ErrWrongCluster). "" is an ID like any other.
	ClusterID string
	// Addr defaults to "mem://" followed by the ID. With other addresses, two processes can claim
	// one ID.
	Addr string
}

// Listen returns a new transport. It fails if an open transport already has the address.
func (n *Network) Listen(o MemoryOptions) (Transport, error) {
	if o.Addr == "" {
		o.Addr = memAddr(o.NodeID)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[o.Addr] != nil {
		return nil, fmt.Errorf("listen at %s: address in use: close or kill the transport that has it", o.Addr)
	}
	return n.addLocked(o), nil
}

func (n *Network) addLocked(o MemoryOptions) *memNode {
	nd := &memNode{net: n, opts: o, done: make(chan struct{})}
	n.nodes[o.Addr] = nd
	return nd
}

func memAddr(id cluster.NodeID) string { return "mem://" + string(id) }

// link is one direction between two nodes.
type link struct {
	from, to cluster.NodeID
	set      linkFaults                 // the faults set for this link; under Network.mu
	rng      *rand.Rand                 // under Network.mu
	now      atomic.Pointer[linkFaults] // the faults in effect: with isolation and latency
}

type linkFaults struct {
	partitioned bool          // nothing passes, dials included
	hung        bool          // dials are accepted, then nothing passes
	stalled     bool          // as hung, but heartbeats pass
	delay       time.Duration // of each frame
	drop        float64       // probability that a frame breaks the stream
	rate        float64       // bytes per second of each stream; 0: no limit
}

// held reports whether frames are held back.
func (f linkFaults) held() bool { return f.partitioned || f.hung || f.stalled }

// silent reports whether heartbeats are held back too.
func (f linkFaults) silent() bool { return f.partitioned || f.hung }

func (n *Network) linkLocked(from, to cluster.NodeID) *link {
	key := [2]cluster.NodeID{from, to}
	l := n.links[key]
	if l == nil {
		h := fnv.New64a()
		fmt.Fprintf(h, "%q %q", from, to)
		l = &link{from: from, to: to, rng: rand.New(rand.NewPCG(n.o.seed, h.Sum64()))}
		n.links[key] = l
		n.applyLocked(l)
	}
	return l
}

// applyLocked computes the faults that are in effect on a link.
func (n *Network) applyLocked(l *link) {
	now := l.set
	now.delay += n.o.latency
	if l.from != l.to && (n.isolated[l.from] || n.isolated[l.to]) {
		now.partitioned = true
	}
	l.now.Store(&now)
}

// change alters faults, and then makes every stream and every dial take notice.
func (n *Network) change(alter func()) {
	n.mu.Lock()
	alter()
	for _, l := range n.links {
		n.applyLocked(l)
	}
	close(n.changed)
	n.changed = make(chan struct{})
	conns := slices.Collect(maps.Keys(n.conns))
	n.mu.Unlock()
	for _, c := range conns {
		c.refresh()
	}
}
