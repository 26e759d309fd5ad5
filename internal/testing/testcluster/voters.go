package testcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// voters are the coordinators of a kvtest.Cluster on Raft. There are five voters. Each of the first
// three nodes has one of them. Every other node, and the test, has a coordinator that asks the
// voters.
//
// All coordinators have transports of their own. So what a test does to the links of the nodes does
// not affect them.
type voters struct {
	t       testing.TB
	network *transport.Network
	options cluster.Options
	peers   []consensus.Peer
	opened  map[string]*consensus.Coordinator
	ends    map[string]transport.Transport
}

const (
	ownVoters = 3 // the nodes that have a voter
	allVoters = 5 // so that two of these nodes can die
)

func newVoters(t testing.TB, network *transport.Network, o cluster.Options) *voters {
	t.Helper()
	r := &voters{
		t: t, network: network, options: o,
		opened: map[string]*consensus.Coordinator{}, ends: map[string]transport.Transport{},
	}
	for i := range allVoters {
		id := fmt.Sprint("voter", i+1)
		r.peers = append(r.peers, consensus.Peer{ID: id, Addr: network.Node(cluster.NodeID(id)).Addr()})
	}
	t.Cleanup(r.close)
	for _, p := range r.peers {
		r.open(p.ID)
	}
	return r
}

func (r *voters) open(id string) *consensus.Coordinator {
	r.t.Helper()
	if r.opened[id] == nil {
		r.ends[id] = r.network.Node(cluster.NodeID(id))
		c, err := consensus.Open(Within(r.t, time.Minute), consensus.Options{
			ID: id, Transport: r.ends[id], Peers: r.peers, Volatile: true,
			Cluster: r.options, ManualFailover: !r.options.AutoFailover,
			Timing: consensus.ForTests(),
		})
		Must(r.t, err)
		r.opened[id] = c
	}
	return r.opened[id]
}

// name returns the ID of the coordinator in a node's process.
func (r *voters) name(i int) string {
	switch {
	case i < 0:
		return "test"
	case i < ownVoters:
		return r.peers[i].ID
	}
	return fmt.Sprint("asks", i+1)
}

func (r *voters) Of(i int) cluster.Coordinator { return r.open(r.name(i)) }

// Kill closes the coordinator of a node that dies. It spares a voter if the others would be no
// majority. A test that needs that closes voters itself.
func (r *voters) Kill(i int) {
	left := 0
	for _, p := range r.peers {
		if r.opened[p.ID] != nil {
			left++
		}
	}
	id := r.name(i)
	if i < ownVoters && left-1 <= allVoters/2 || r.opened[id] == nil {
		return
	}
	r.network.Kill(cluster.NodeID(id))
	r.shut(id)
}

func (r *voters) shut(id string) {
	if err := r.opened[id].Close(); err != nil {
		r.t.Errorf("close coordinator %s: %v", id, err)
	}
	_ = r.ends[id].Close()
	delete(r.opened, id)
}

func (r *voters) close() {
	for id := range r.opened {
		r.shut(id)
	}
}

var _ kvtest.Coordinators = (*voters)(nil)
