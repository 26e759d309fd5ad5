package transport

import (
	"fmt"
	"strings"

	"github.com/hessonite/kv/cluster"
)

// The users of a node decide how many streams of the protocol "watch" it opens: an older release
// opens one for each watch. So these are counted apart. However many there are, they leave space
// for replication, votes, heartbeats and forwarded requests.

// tally counts streams that peers have opened.
type tally struct {
	all   int
	peers map[cluster.NodeID]int
}

// tallyOf returns where streams of a protocol count, and what to call them. The nodes that share
// the transport of a host add "#" and their number to the protocol.
func (t *tcpTransport) tallyOf(p Protocol) (*tally, string) {
	if name, _, _ := strings.Cut(string(p), "#"); name == "watch" {
		return &t.watches, "streams of watches"
	}
	return &t.inbound, "streams"
}

// enter counts a stream that a peer opens, if the limits allow it. leave undoes that.
func (t *tcpTransport) enter(id cluster.NodeID, p Protocol) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, what := t.tallyOf(p)
	switch {
	case c.all >= t.o.MaxConns:
		return fmt.Errorf("%d %s are open: raise MaxConns", c.all, what)
	case c.peers[id] >= t.o.MaxPeerConns:
		return fmt.Errorf("%q has %d %s open: raise MaxPeerConns", id, c.peers[id], what)
	case c.peers == nil:
		c.peers = map[cluster.NodeID]int{}
	}
	c.all++
	c.peers[id]++
	return nil
}

func (t *tcpTransport) leave(id cluster.NodeID, p Protocol) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, _ := t.tallyOf(p)
	c.all--
	if c.peers[id]--; c.peers[id] <= 0 {
		delete(c.peers, id)
	}
}
