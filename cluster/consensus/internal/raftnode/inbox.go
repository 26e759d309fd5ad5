package raftnode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// inbox gives all requests of other voters to Raft's main loop.
//
// Left to itself, Raft handles a heartbeat on the goroutine of its connection, so that it does not
// wait for the disk. There it changes the term and the role, with no lock against the main loop. A
// term can then go back, or a deposed leader can write entries in its successor's term. Either can
// lose a decided entry (hashicorp/raft, issue 695). So only the main loop changes anything. While
// it is busy, inbox answers heartbeats in its place. Such an answer tells a leader only that this
// voter is up and knows no later term. It commits nothing, and no lease rests on it.
type inbox struct {
	requests chan raft.RPC
	raft     func() *raft.Raft         // returns nil until Raft runs
	answered atomic.Pointer[time.Time] // when it last answered in place of the main loop

	closed <-chan struct{}
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func openInbox(network raft.Transport, log raft.LogStore, running func() *raft.Raft,
	see func(request any)) *inbox {
	ctx, cancel := context.WithCancel(context.Background())
	in := &inbox{requests: make(chan raft.RPC), raft: running, closed: ctx.Done(), cancel: cancel}
	network.SetHeartbeatHandler(in.heartbeat)
	in.wg.Go(func() {
		end := snapshotEnd{log: log}
		for {
			select {
			case rpc := <-network.Consumer():
				see(rpc.Command)
				applied := uint64(0)
				if r := running(); r != nil {
					applied = r.AppliedIndex()
				}
				end.amend(rpc.Command, applied)
				in.endCampaign(rpc.Command)
				in.deliver(rpc)
			case <-in.closed:
				return
			}
		}
	})
	return in
}

// close drops the requests that wait. Closing the network ends the wait for their answers.
func (in *inbox) close() {
	in.cancel()
	in.wg.Wait()
}

func (in *inbox) deliver(rpc raft.RPC) {
	select {
	case in.requests <- rpc:
	case <-in.closed:
	}
}

// endCampaign makes a candidate a follower again before it gets a request to take the lead.
//
// Raft skips the pre-vote for such a request only if it was no candidate yet. Otherwise it goes on
// asking for pre-votes, which the others refuse, since they have a leader. The followers of a far
// or starved leader are often candidates. A heartbeat in the present term ends the campaign. It
// names no leader, because the request may come from the leader of an earlier term.
func (in *inbox) endCampaign(request any) {
	_, asksToLead := request.(*raft.TimeoutNowRequest)
	if r := in.raft(); asksToLead && r != nil && r.State() == raft.Candidate {
		head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		in.deliver(raft.RPC{RespChan: make(chan raft.RPCResponse, 1),
			Command: &raft.AppendEntriesRequest{RPCHeader: head, Term: r.CurrentTerm()}})
	}
}

// heartbeat keeps a slow disk of this voter from costing the leader its majority.
func (in *inbox) heartbeat(rpc raft.RPC) {
	select {
	case in.requests <- rpc:
		return
	default:
	}
	r, term := in.raft(), rpc.Command.(*raft.AppendEntriesRequest).Term
	if r == nil || r.State() == raft.Leader || r.State() == raft.Shutdown ||
		r.CurrentTerm() > term {
		in.deliver(rpc)
		return
	}
	now := time.Now()
	in.answered.Store(&now)
	rpc.Respond(&raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		Term:      term, LastLog: r.LastIndex(), Success: true,
	}, nil)
}

// answeredWithin reports whether a heartbeat came in the last d that Raft does not know of.
func (in *inbox) answeredWithin(d time.Duration) bool {
	at := in.answered.Load()
	return at != nil && time.Since(*at) < d
}
