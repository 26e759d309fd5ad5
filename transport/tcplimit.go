package transport

import (
	"fmt"
	"strings"

	"github.com/hessonite/kv/cluster"
)

// The users of a node decide how many streams of the protocol "watch" it opens: an older release
// opens one for each watch. So these are counted apart. However many there are, they leave space
// for replication, votes, heartbeats and forwarded requests. The same goes for clients, which have
// no address. They may share a name, so only their total is limited.

// tally counts streams that peers have opened.
type tally struct {
	all   int
	peers map[cluster.NodeID]int
}

// tallyOf returns where streams of a protocol count, and what to call them. The nodes that share
// the transport of a host add "#" and their number to the protocol.
func (t *tcpTransport) tallyOf(from Peer, p Protocol) (*tally, string) {
	if from.Addr == "" {
		return &t.clients, "streams of clients"
	}
	if name, _, _ := strings.Cut(string(p), "#"); name == "watch" {
		return &t.watches, "streams of watches"
	}
	return &t.inbound, "streams"
}

// enter counts a stream that a peer opens, if the limits allow it. leave undoes that.
func (t *tcpTransport) enter(from Peer, p Protocol) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := from.ID
	c, what := t.tallyOf(from, p)
	switch {
	case c.all >= t.o.MaxConns:
		return fmt.Errorf("%d %s are open: raise MaxConns", c.all, what)
	case c.peers[id] >= t.o.MaxPeerConns && c != &t.clients:
		return fmt.Errorf("%q has %d %s open: raise MaxPeerConns", id, c.peers[id], what)
	case c.peers == nil:
		c.peers = map[cluster.NodeID]int{}
	}
	c.all++
	c.peers[id]++
	return nil
}

func (t *tcpTransport) leave(from Peer, p Protocol) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := from.ID
	c, _ := t.tallyOf(from, p)
	c.all--
	c.peers[id]--
	if c.peers[id] <= 0 {
		delete(c.peers, id)
	}
}
