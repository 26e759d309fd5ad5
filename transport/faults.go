package transport

import (
	"bytes"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Partition stops all traffic from one node to the nodes in to, in that direction only. Frames in
// flight wait, just as TCP would keep resending them. A stream breaks when one end has heard
// nothing for the idle time-out. Dials in either direction hang, because a handshake needs both.
func (n *Network) Partition(from cluster.NodeID, to ...cluster.NodeID) {
	n.change(func() {
		for _, id := range to {
			n.linkLocked(from, id).set.partitioned = true
		}
	})
}

// Isolate partitions a node from all others in both directions, including nodes that are added
// later.
func (n *Network) Isolate(id cluster.NodeID) {
	n.change(func() { n.isolated[id] = true })
}

// Heal ends every fault: partitions, isolation, hangs, stalls, delays, rates and drops. Frames that
// were held back are delivered in order. Ends whose peer is gone learn of it now. The Interceptor
// and the latency of the network remain.
func (n *Network) Heal() {
	n.change(func() {
		clear(n.isolated)
		for _, l := range n.links {
			l.set = linkFaults{}
		}
	})
}

// HealLink ends the faults between two nodes, in both directions. It does not end isolation.
func (n *Network) HealLink(a, b cluster.NodeID) {
	n.both(a, b, func(f *linkFaults) { *f = linkFaults{} })
}

// Cut breaks all streams between two nodes at once, at both ends, whatever other faults the link
// has. New streams can be opened.
func (n *Network) Cut(a, b cluster.NodeID) {
	for _, c := range n.between(a, b) {
		c.cut("cut by a fault")
	}
}

// Delay delays each frame between two nodes by d, in both directions. Frames stay in order. Frames
// already in flight are not affected.
func (n *Network) Delay(a, b cluster.NodeID, d time.Duration) {
	n.both(a, b, func(f *linkFaults) { f.delay = d })
}

// DelayOneWay is Delay for the frames that one node sends to another.
func (n *Network) DelayOneWay(from, to cluster.NodeID, d time.Duration) {
	n.change(func() { n.linkLocked(from, to).set.delay = d })
}

// Rate limits each stream between two nodes to the given number of bytes per second, in each
// direction. 0 means no limit. A large frame arrives little by little, as [ArrivalCounter] shows.
// Data in flight continues at the new rate.
func (n *Network) Rate(a, b cluster.NodeID, bytesPerSecond int64) {
	n.both(a, b, func(f *linkFaults) { f.rate = float64(max(bytesPerSecond, 0)) })
}

// Drop makes each frame between two nodes, in both directions, break its stream with probability p.
// A frame is never lost without breaking its stream. The random choices depend on the network's
// seed.
func (n *Network) Drop(a, b cluster.NodeID, p float64) {
	n.both(a, b, func(f *linkFaults) { f.drop = p })
}

// DropOneWay is Drop for the frames that one node sends to another.
func (n *Network) DropOneWay(from, to cluster.NodeID, p float64) {
	n.change(func() { n.linkLocked(from, to).set.drop = p })
}

// Hang makes two nodes silent to each other, as if one of the processes were stopped. Dials are
// accepted, but no handler runs. Frames, closes and heartbeats stay in flight. Streams break after
// the idle time-out, if the network has one. After Heal, everything continues where it stopped.
func (n *Network) Hang(a, b cluster.NodeID) {
	n.both(a, b, func(f *linkFaults) { f.hung = true })
}

// Stall is like Hang, except that heartbeats pass, as from a live process whose handlers are stuck.
// So no stream breaks by itself, however long the stall lasts.
func (n *Network) Stall(a, b cluster.NodeID) {
	n.both(a, b, func(f *linkFaults) { f.stalled = true })
}

// Kill ends a node as if its process had died. Its streams break at both ends, at the far end only
// when the link lets the news pass. Frames in flight are lost, dials to the node fail with
// ErrUnreachable, and its Transport returns ErrClosed. Kill does not wait for handlers, but Close
// of the killed Transport does. Node returns a new transport afterwards.
func (n *Network) Kill(id cluster.NodeID) {
	n.mu.Lock()
	var dead []*memNode
	for _, nd := range n.nodes {
		if nd.opts.NodeID == id {
			dead = append(dead, nd)
		}
	}
	n.mu.Unlock()
	for _, nd := range dead {
		nd.end(true)
	}
}

func (n *Network) both(a, b cluster.NodeID, alter func(*linkFaults)) {
	n.change(func() {
		alter(&n.linkLocked(a, b).set)
		alter(&n.linkLocked(b, a).set)
	})
}

// between returns the connections of two nodes.
func (n *Network) between(a, b cluster.NodeID) []*memConn {
	n.mu.Lock()
	defer n.mu.Unlock()
	var conns []*memConn
	for c := range n.conns {
		x, y := c.ends[0].node.opts.NodeID, c.ends[1].node.opts.NodeID
		if (x == a && y == b) || (x == b && y == a) {
			conns = append(conns, c)
		}
	}
	return conns
}

// Verdict is the decision of an Interceptor about a frame.
type Verdict uint8

const (
	// Pass delivers the frame, with the changes that the Interceptor made.
	Pass Verdict = iota
	// Break loses the frame and breaks the stream.
	Break
	// Corrupt delivers a frame that fails its checksum. Recv returns ErrCorrupt, and the stream
	// breaks.
	Corrupt
	// Lose drops the frame while the stream continues. No real transport may do that. It tests
	// whether the layers above would notice.
	Lose
	// Repeat delivers the frame twice. No real transport may do that either.
	Repeat
)

// Interceptor is called for each frame as it is sent, in the sender's goroutine, and decides what
// happens to the frame. It may call any method of the Network, so it can place a fault at an exact
// step of a protocol. It may put other slices into the frame, but must not change the bytes of the
// slices that are there, because others use them too.
type Interceptor func(from, to cluster.NodeID, p Protocol, f *Frame) Verdict

// Intercept sets the Interceptor. nil removes it. Intercept does not wait for running calls.
func (n *Network) Intercept(i Interceptor) {
	if i == nil {
		n.intercept.Store(nil)
		return
	}
	n.intercept.Store(&i)
}

// judge returns what happens to a frame, according to the Interceptor and the random drops, and how
// long the frame travels.
func (n *Network) judge(l *link, p Protocol, f *Frame) (Verdict, time.Duration) {
	verdict := Pass
	if hook := n.intercept.Load(); hook != nil {
		verdict = (*hook)(l.from, l.to, p, f)
	}
	now := l.now.Load()
	if now.drop > 0 {
		n.mu.Lock()
		if l.rng.Float64() < now.drop {
			verdict = Break
		}
		n.mu.Unlock()
	}
	return verdict, now.delay
}

// flipBit returns a copy of b with one bit flipped. bit counts from the lowest bit of the first
// byte, modulo the number of bits in b. An Interceptor uses it for damage that the transport's
// checksum does not detect.
func flipBit(b []byte, bit uint) []byte {
	c := bytes.Clone(b)
	if len(c) > 0 {
		c[bit/8%uint(len(c))] ^= 1 << (bit % 8)
	}
	return c
}
