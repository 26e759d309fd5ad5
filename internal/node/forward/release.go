package forward

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/transport"
)

// The feature level rises without asking workers, and an old program may start at any time later.
// It would go by rules that the others have dropped, such as the counters of kvlock. So each
// request is held against the level, also on a stream that is older than the level.

// caller is the sender of one stream of requests.
type caller struct {
	srv  *Server
	peer transport.Peer

	older   bool // it is counted in Server.older
	refused bool // its refusal was logged
}

// refuse returns the answer to a request if its sender is too old for the cluster's level.
func (c *caller) refuse(ctx context.Context, h requestHeader) (transport.Frame, bool) {
	knows := conn.SenderLevel(h.id)
	if knows >= cluster.MaxLevel {
		return transport.Frame{}, false
	}
	if !c.older {
		c.older = true
		c.srv.older.add(c.peer.ID, 1)
	}
	level := max(c.srv.state.Routes.Load().Level, feature.Floor)
	if knows >= level {
		return transport.Frame{}, false
	}
	// This matches no sentinel. The sender would take ErrInvalid for the outcome of a write that it
	// repeats, although an earlier try may have happened.
	err := fmt.Errorf("kv: %q runs a release that is too old: the cluster is at feature level %d, "+
		"which never goes down; start a newer release there", c.peer.ID, level)
	if !c.refused {
		c.refused = true
		c.srv.log.Warn("a peer's requests are refused", "peer", c.peer.ID, "error", err)
	}
	return refusal(h, err), true
}

// leave notes that the stream has ended.
func (c *caller) leave() {
	if c.older {
		c.srv.older.add(c.peer.ID, -1)
	}
}

// olderCallers are the programs of older releases that have sent requests to this node.
type olderCallers struct {
	mu      sync.Mutex
	streams map[cluster.NodeID]int // that are open
	last    cluster.NodeID         // to open or end one
	at      time.Time
}

func (o *olderCallers) add(id cluster.NodeID, streams int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.streams == nil {
		o.streams = map[cluster.NodeID]int{}
	}
	if o.streams[id] += streams; o.streams[id] == 0 {
		delete(o.streams, id)
	}
	o.last, o.at = id, time.Now()
}

// OlderCaller names a program of an older release that has sent requests to this node, and says
// how long ago the last such program has disconnected. That is 0 while one is connected.
func (srv *Server) OlderCaller() (_ cluster.NodeID, age time.Duration) {
	o := &srv.older
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case len(o.streams) > 0:
		return slices.Min(slices.Collect(maps.Keys(o.streams))), 0
	case o.at.IsZero():
		return "", 0
	}
	return o.last, time.Since(o.at)
}
