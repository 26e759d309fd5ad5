package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/synctest"
	"github.com/hessonite/kv/transport"
)

// A voter whose Raft cannot be started, since its disk has failed say, gives up at once, though
// another has sent it requests meanwhile, which nobody will ever answer.
func TestHangUpWithARequestThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		open := func(id cluster.NodeID) *Coordinator {
			end := network.Node(id)
			t.Cleanup(func() { _ = end.Close() })
			l := newLayer(end, raftAddress(id, end.Addr()),
				func() cluster.ID { return cluster.ID{} },
				func() uint32 { return cluster.MaxLevel }, func(cluster.NodeID, error) {})
			l.admit()
			c := &Coordinator{layer: l}
			c.network = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
				Stream: l, MaxPool: 1, Timeout: time.Hour, Logger: hclog.NewNullLogger()})
			c.inbox = openInbox(c.network, raft.NewInmemStore(), c.raft, func(any) {})
			return c
		}
		a, b := open("a"), open("b")
		asked := make(chan error)
		go func() {
			asked <- a.network.RequestVote("b", b.layer.self, &raft.RequestVoteRequest{Term: 1},
				&raft.RequestVoteResponse{})
		}()
		go func() {
			heartbeat := &raft.AppendEntriesRequest{Term: 1}
			heartbeat.Addr = []byte(a.layer.self)
			asked <- a.network.AppendEntries("b", b.layer.self, heartbeat,
				&raft.AppendEntriesResponse{})
		}()
		synctest.Wait() // both are there, and wait
		if err := b.hangUp(); err != nil {
			t.Error(err)
		}
		for range 2 {
			if err := <-asked; err == nil {
				t.Error("somebody has answered")
			}
		}
		if err := a.hangUp(); err != nil {
			t.Error(err)
		}
	})
}
