package cluster

import "context"

// QuorumReporter is an optional interface of coordinators that decide by a majority of voters.
type QuorumReporter interface {
	// Quorum asks all voters for their state. It needs no leader. A voter has a second to answer.
	// Calls at the same time share one round of questions. The error is that of ctx, or ErrClosed.
	Quorum(ctx context.Context) (Quorum, error)
}

// Quorum is the state of the voters, as one coordinator finds it.
type Quorum struct {
	Voters []Voter // ordered by ID
	// Leader is the voter that a majority follows, or "". Without one, nothing is decided.
	Leader string
	Term   uint64 // rises with each election
	// LeaderChanges counts how often this coordinator has seen another leader than before.
	LeaderChanges uint64
	// Lost is not nil if the voters form no majority even when all of them run. It says who still
	// has the state.
	Lost error
	// Err is why the coordinator that was asked does not take part as it was told to, or nil.
	Err error
}

// Voter is one voter of a Quorum.
type Voter struct {
	ID, Addr string
	Answers  bool
	// Votes means that it answers, and counts for the majority.
	Votes bool
	// Joining means that it is getting the log. A majority does not need it yet.
	Joining bool
	// Emptied means that it answers, but has lost the disk with which it has voted.
	Emptied bool
	Foreign bool   // it answers for another cluster
	Last    uint64 // the index at which its log ends
	Err     error  // why it does not answer or vote, if that is known
}

// Count returns the number of voters that vote now, and the number of those that should.
func (q Quorum) Count() (voting, all int) {
	for _, v := range q.Voters {
		if v.Votes {
			voting++
		}
		if !v.Joining {
			all++
		}
	}
	return voting, all
}
