package consensus

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

const protoSurvey transport.Protocol = "survey-voter"

// voterState is what a coordinator says about itself. The names of its fields are the wire format.
type voterState struct {
	Generation            cluster.ID
	Seat                  string
	Seats                 []serverState // as its log has them
	Leader                string        // from which it hears
	Term, Last, Committed uint64
	Votes, Emptied        bool
	Err                   string
	Lost                  string // the text of ErrMajorityLost
	// Knows is the highest feature level that it knows, and Level the cluster's. Up to v0.6, both
	// are left out.
	Knows, Level uint32
	Lease        time.Duration // Options.Cluster.Lease; left out up to v0.6

	foreign bool
}

// serverState is a server in the log. Seat is the name of a server ID on the wire.
type serverState struct {
	Seat, Addr string
	Joining    bool
}

func (s serverState) peer() Peer { return Peer{ID: serverid.ID(s.Seat).Node(), Addr: s.Addr} }

// answerSurveys prepares Quorum, and answers that of others.
func (c *Coordinator) answerSurveys() {
	c.polls.rounds = survey.NewRounds(c.pollVoters)
	c.polls.remove = survey.Serve(c.opts.Transport, protoSurvey,
		func() []byte { return survey.Encode(c.describe()) })
}

func (c *Coordinator) describe() voterState {
	s, l := c.Status(), c.life()
	d := voterState{Generation: s.Generation, Term: s.Term, Last: s.Last, Committed: s.Committed,
		Votes: s.Votes, Emptied: errors.Is(l.SeatErr, ErrStateLost), Err: survey.Text(l.SeatErr),
		Knows: c.opts.level, Level: c.level(), Lease: c.Lease()}
	if c.raft() == nil {
		d.Err = "it was not started as a voter"
		return d
	}
	d.Seat = string(c.serverID())
	if c.inTouch() {
		d.Leader = s.Leader
	}
	if c.stalls() {
		d.Err = "its disk does not answer"
	}
	if errors.Is(l.StandingErr, ErrMajorityLost) {
		d.Lost = survey.Text(l.StandingErr)
	}
	for _, v := range c.raft().Servers() {
		d.Seats = append(d.Seats,
			serverState{string(v.ID), v.Address.Peer().Addr, !v.Votes})
	}
	return d
}

// askState asks the coordinator at one address for its state.
func (c *Coordinator) askState(ctx context.Context, at transport.Peer) (voterState, error) {
	return survey.Ask(ctx, c.opts.Transport, at, protoSurvey, survey.Decode[voterState])
}

// leaders counts the changes of leader that a coordinator sees.
type leaders struct {
	mu      sync.Mutex
	id      string
	term    uint64
	changes uint64
}

// note notes the leader of a term, if there is one, and returns the count.
func (l *leaders) note(id string, term uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id != "" && term >= l.term {
		if l.id != "" && l.id != id {
			l.changes++
		}
		l.id, l.term = id, term
	}
	return l.changes
}
