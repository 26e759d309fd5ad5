package consensus

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
)

// Status describes a coordinator for an operator.
type Status struct {
	// State is Raft's name for the state of a voter (Follower, Candidate, Leader, Shutdown), or
	// Watcher if the coordinator is no voter.
	State string
	// Leader is the node that leads, or "" if this coordinator does not know it.
	Leader string
	// Term is Raft's term. Last, Committed and Applied are indexes of its log.
	Term, Last, Committed, Applied uint64
	// Votes means that this voter counts for the majority. A voter that starts for the first time
	// after the others have bootstrapped the cluster gets its vote a moment later, when it has the
	// log.
	Votes bool
	// StandsBy means that it has no vote, and needs none now: see Options.StandBy.
	StandsBy bool
	// Generation identifies the cluster. It is zero before the first leader.
	Generation cluster.ID
	// View is the version of the latest view known here.
	View uint64
	// Err is nil while all is well. ErrLaterRelease, ErrStateLost, ErrRemoved, ErrDiverged or
	// ErrDisk tell why a voter no longer takes part. ErrDamaged lasts until it has a new vote.
	// ErrOtherCluster and ErrNoState mean that this host doubts its cluster, and serves nothing:
	// see Refusal.
	Err error
}

// Status returns the coordinator's current status.
func (c *Coordinator) Status() Status {
	l := c.review()
	s := Status{State: "Watcher", Generation: c.generation(), View: c.views.View().Version,
		Votes: l.May().Has(membership.Vote), StandsBy: standsBy(l.Seat)}
	// The doubt says more than any fault of a voter that still runs.
	doubts := errors.Is(l.StandingErr, ErrOtherCluster) || l.Standing == membership.Orphaned
	s.Err = l.SeatErr
	if doubts && !l.Seat.Stopped() {
		s.Err = l.StandingErr
	}
	if c.raft() == nil {
		if p := c.leader.Load(); p != nil {
			s.Leader = string(p.ID)
		}
		return s
	}
	_, id := c.raft().Leader()
	s.State = c.raft().State()
	s.Leader = id.Node()
	s.Term = c.raft().Term()
	if p := c.leader.Load(); p != nil && s.Leader == "" && c.isStandbyOrUnlisted() {
		s.Leader = string(p.ID)
	}
	s.Last = c.raft().LastIndex()
	s.Committed = c.raft().CommitIndex()
	s.Applied = c.raft().AppliedIndex()
	return s
}

// Generation returns Status.Generation. By it, nodes notice that they belong to two clusters.
func (c *Coordinator) Generation() cluster.ID { return c.generation() }

// String returns the status in one line.
func (s Status) String() string {
	line := fmt.Sprintf("%s, leader %q, term %d, log to %d, committed %d, applied %d, "+
		"generation %s, view %d",
		s.State, s.Leader, s.Term, s.Last, s.Committed, s.Applied, s.Generation, s.View)
	if s.Err != nil {
		line += ", " + s.Err.Error()
	}
	return line
}
