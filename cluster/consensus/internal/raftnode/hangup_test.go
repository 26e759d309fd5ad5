package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/transport"
)

// A voter whose Raft cannot be started, since its disk has failed say, gives up at once, though
// another has sent it requests meanwhile, which nobody will ever answer.
func TestHangUpWithARequestThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		open := func(id cluster.NodeID) *Node {
			end := network.Node(id)
			t.Cleanup(func() { _ = end.Close() })
			l := raftnet.New(end, serverid.ID(id).At(end.Addr()), raftnet.Env{
				Generation: func() cluster.ID { return cluster.ID{} },
			})
			l.Admit()
			env := Env{OnAppend: func(serverid.ID, raftstore.Position, int) {}}
			return New(Config{Logger: hclog.NewNullLogger()}, env, InMemory(), nil, l, time.Hour)
		}
		a, b := open("a"), open("b")
		asked := make(chan error)
		go func() {
			asked <- a.network.RequestVote("b", b.network.LocalAddr(),
				&raft.RequestVoteRequest{Term: 1},
				&raft.RequestVoteResponse{})
		}()
		go func() {
			heartbeat := &raft.AppendEntriesRequest{Term: 1}
			heartbeat.Addr = []byte(a.network.LocalAddr())
			asked <- a.network.AppendEntries("b", b.network.LocalAddr(), heartbeat,
				&raft.AppendEntriesResponse{})
		}()
		synctest.Wait() // both are there, and wait
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		for range 2 {
			if err := <-asked; err == nil {
				t.Error("somebody has answered")
			}
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	})
}
