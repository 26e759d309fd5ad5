package raftnode

import (
	"testing"

	"github.com/hashicorp/raft"
)

// The rival may be unable to win: its answers may always come after its time-out.
func TestACandidateGivesWayOnceInATerm(t *testing.T) {
	request := func(addr string, term uint64) *raft.RequestPreVoteRequest {
		header := raft.RPCHeader{Addr: []byte(addr)}
		return &raft.RequestPreVoteRequest{RPCHeader: header, Term: term}
	}
	var r rival
	for i, round := range []struct {
		other    string
		term     uint64
		givesWay bool
	}{{"c", 3, false}, {"a", 3, true}, {"a", 3, false}, {"a", 4, true}} {
		goesFirst := r.watch(request("b", round.term))
		r.note(request(round.other, round.term))
		if got := goesFirst(); got != round.givesWay {
			t.Errorf("round %d, %+v: it gives way: %v", i, round, got)
		}
	}
}
