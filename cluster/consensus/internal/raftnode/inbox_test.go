package raftnode

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Nobody grants this voter a pre-vote, so only a request to take the lead can raise its term.
func TestACandidateStandsAtOnceWhenAskedToLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, toLeader := raft.NewInmemTransport("a")
		b, toVoter := raft.NewInmemTransport("b")
		toLeader.Connect(b, toVoter)
		config, store := raft.DefaultConfig(), raft.NewInmemStore()
		config.LocalID, config.LogOutput = "b", io.Discard
		snapshots := raft.NewInmemSnapshotStore()
		err := raft.BootstrapCluster(config, store, store, snapshots, toVoter, raft.Configuration{
			Servers: []raft.Server{{ID: "a", Address: a}, {ID: "b", Address: b}}})
		if err != nil {
			t.Fatal(err)
		}
		var n Node
		n.inbox = openInbox(toVoter, store, n.raft, func(any) {})
		defer n.inbox.close()
		r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots,
			throughInbox{toVoter, n.inbox})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Shutdown().Error() }()
		n.running.Store(r)
		time.Sleep(3 * config.HeartbeatTimeout)
		term := r.CurrentTerm()
		if r.State() != raft.Candidate {
			t.Fatalf("without a leader, the voter is a %v", r.State())
		}

		head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"),
			Addr: []byte(a)}
		err = toLeader.TimeoutNow("b", b, &raft.TimeoutNowRequest{RPCHeader: head},
			&raft.TimeoutNowResponse{})
		synctest.Wait()

		if err != nil || r.CurrentTerm() != term+1 {
			t.Errorf("the term has gone from %d to %d (%v)", term, r.CurrentTerm(), err)
		}
	})
}

// throughInbox is a transport whose requests reach Raft by way of an inbox.
type throughInbox struct {
	*raft.InmemTransport
	inbox *inbox
}

func (t throughInbox) Consumer() <-chan raft.RPC { return t.inbox.requests }
