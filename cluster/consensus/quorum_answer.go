package consensus

import (
	"context"
	"errors"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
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

	older, foreign bool
}

// serverState is a server in the log. Seat is the name of a server ID on the wire.
type serverState struct {
	Seat, Addr string
	Joining    bool
}

func (s serverState) peer() Peer { return Peer{ID: serverid.ID(s.Seat).Node(), Addr: s.Addr} }

// answerSurveys prepares Quorum, and answers that of others.
func (c *Coordinator) answerSurveys() {
	c.polls.rounds, c.polls.remove = survey.NewRounds(c.pollVoters), func() {}
	if !c.opts.old {
		c.polls.remove = survey.Serve(c.opts.Transport, protoSurvey,
			func() []byte { return survey.Encode(c.describe()) })
	}
}

func (c *Coordinator) describe() voterState {
	s, l := c.Status(), c.life()
	d := voterState{Generation: s.Generation, Term: s.Term, Last: s.Last, Committed: s.Committed,
		Votes: s.Votes, Emptied: errors.Is(l.SeatErr, ErrStateLost), Err: survey.Text(l.SeatErr)}
	if c.raft() == nil {
		d.Err = "it was not started as a voter"
		return d
	}
	if d.Seat = string(c.serverID()); c.inTouch() {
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
	s, err := survey.Ask(ctx, c.opts.Transport, at, protoSurvey, survey.Decode[voterState])
	if errors.Is(err, transport.ErrNoHandler) {
		return c.askOlder(ctx, at)
	}
	return s, err
}

// askOlder asks for the voters. In any release the leader lists them, and the others name it.
func (c *Coordinator) askOlder(ctx context.Context, at transport.Peer) (voterState, error) {
	l, err := c.link(ctx, at)
	if err != nil {
		return voterState{}, err
	}
	rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskVoters, Generation: c.generation()}, nil)
	s := voterState{older: true, Votes: true}
	switch {
	case rep.Err != nil:
		return voterState{}, rep.Err
	case rep.Code == wire.CodeOK:
		list, err := decodePeers(rep.Body)
		for _, p := range list {
			s.Seats = append(s.Seats, serverState{Seat: p.ID, Addr: p.Addr})
		}
		s.Leader = string(at.ID)
		return s, err
	case rep.Code != wire.CodeNotLeader:
		s.Err = survey.Text(wire.ErrorOf(rep.Code, string(rep.Body)))
	case len(rep.Body) > 0:
		s.Leader = string(serverid.Address(rep.Body).Peer().ID)
	}
	return s, nil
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
