package consensus

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/survey"
)

var _ cluster.QuorumReporter = (*Coordinator)(nil)

const (
	pollTimeout = time.Second
	pollSteps   = 3 // each asks the voters of which the one before has heard
	// pollSlack is how many entries a voter may lack, because the answers are not of one moment.
	pollSlack = 64
)

// polls is the state of Quorum.
type polls struct {
	rounds  *survey.Rounds[cluster.Quorum]
	remove  func()
	leaders leaders
	servers []serverState // as the last round has found them; only a round uses it
}

// Quorum implements cluster.QuorumReporter. Quorum.Lost matches ErrMajorityLost. A coordinator that
// is no voter sees changes of leader only from one call to the next.
func (c *Coordinator) Quorum(ctx context.Context) (cluster.Quorum, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	q, err := c.polls.rounds.Next(ctx)
	if c.ctx.Err() != nil {
		return cluster.Quorum{}, cluster.ErrClosed
	}
	q.Voters = slices.Clone(q.Voters)
	return q, err
}

// poll holds the answers of one round, by the voters' IDs.
type poll map[string]polled

type polled struct {
	voterState
	err error
}

// pollVoters is one round of Quorum. It also returns how many it has asked.
func (c *Coordinator) pollVoters(ctx context.Context) (cluster.Quorum, int) {
	p := poll{c.opts.ID: {voterState: c.describe()}}
	for step := range pollSteps {
		var list []Peer
		for _, s := range c.serversBy(p) {
			list = append(list, s.peer())
		}
		if step > 0 && p.best().Leader == "" { // the votes may have moved
			list = slices.Concat(list, c.known(), c.hinted())
		}
		c.pollAll(ctx, p, list)
	}
	c.polls.servers = c.serversBy(p)
	q := p.quorum(c.polls.servers)
	q.LeaderChanges, q.Err = c.polls.leaders.note(q.Leader, q.Term), c.Status().Err
	_, rivals := c.judge()
	for _, peer := range c.foreignHosts() { // they were to be voters, or list this one as theirs
		same := func(v cluster.Voter) bool { return v.ID == peer.ID }
		if !slices.ContainsFunc(q.Voters, same) && slices.Contains(rivals, peer.ID) {
			q.Voters = append(q.Voters, cluster.Voter{ID: peer.ID, Addr: peer.Addr, Joining: true,
				Answers: true, Foreign: true, Err: ErrOtherCluster})
		}
	}
	return q, len(p)
}

// hinted returns the leader that others have named, if any.
func (c *Coordinator) hinted() []Peer {
	if p := c.leader.Load(); p != nil {
		return []Peer{{ID: string(p.ID), Addr: p.Addr}}
	}
	return nil
}

// pollAll asks those of the list that it has not asked yet.
func (c *Coordinator) pollAll(ctx context.Context, p poll, list []Peer) {
	ctx, cancel := context.WithTimeout(ctx, c.stretch(pollTimeout))
	defer cancel()
	var fresh []Peer
	for _, peer := range list {
		if _, asked := p[peer.ID]; !asked && !lists(fresh, peer.ID) {
			fresh = append(fresh, peer)
		}
	}
	ours := c.generation()
	for i, a := range fanout.All(fresh, func(peer Peer) polled {
		s, err := fanout.First(ctx, c.addresses(peer.transportPeer()), c.askState,
			func(voterState) {})
		if !ours.IsZero() && !s.Generation.IsZero() && s.Generation != ours {
			s = voterState{foreign: true}
		}
		return polled{s, err}
	}) {
		p[fresh[i].ID] = a
	}
}

// serversBy returns the voters by the best log, or else by the last round, or else by the options.
func (c *Coordinator) serversBy(p poll) (servers []serverState) {
	if servers = p.best().Seats; len(servers) > 0 {
		return servers
	}
	if len(c.polls.servers) > 0 {
		return c.polls.servers
	}
	for _, peer := range c.opts.Peers {
		servers = append(servers, serverState{Seat: peer.ID, Addr: peer.Addr})
	}
	return servers
}

// best returns the answer with the longest log, from a voter that has a leader if there is one.
func (p poll) best() (best voterState) {
	for _, id := range slices.Sorted(maps.Keys(p)) {
		s := p[id].voterState
		switch led := s.Leader != ""; {
		case len(s.Seats) == 0:
		case led != (best.Leader != ""):
			if led {
				best = s
			}
		case s.Last >= best.Last:
			best = s
		}
	}
	return best
}

func (p poll) quorum(servers []serverState) (q cluster.Quorum) {
	followers := map[string]int{}
	for _, s := range servers {
		v := p.voter(s)
		q.Voters = append(q.Voters, v)
		if v.Votes {
			followers[p[v.ID].Leader]++
		}
	}
	slices.SortFunc(q.Voters, func(a, b cluster.Voter) int { return cmp.Compare(a.ID, b.ID) })
	_, all := q.Count()
	for id, n := range followers {
		if n > all/2 {
			q.Leader = id
		}
	}
	for _, v := range q.Voters {
		if a := p[v.ID]; q.Leader == "" || a.Leader == q.Leader {
			q.Term = max(q.Term, a.Term)
		}
		if lost := p[v.ID].Lost; lost != "" && q.Leader == "" {
			q.Lost = &wire.RemoteError{Text: lost, Cause: ErrMajorityLost}
		}
	}
	for i := range q.Voters {
		p.compare(&q.Voters[i], q)
	}
	return q
}

// voter returns a voter by its own answer.
func (p poll) voter(s serverState) cluster.Voter {
	id := s.peer().ID
	a, asked := p[id]
	v := cluster.Voter{ID: id, Addr: s.Addr, Joining: s.Joining, Answers: asked && a.err == nil,
		Emptied: a.Emptied, Foreign: a.foreign, Last: a.Last, Err: a.err}
	if a.foreign {
		v.Err = ErrOtherCluster
	} else if a.Err != "" {
		v.Err = errors.New(a.Err)
	}
	// The server ID may be that of another disk.
	sameDisk := a.Seat == s.Seat || s.Seat == id
	v.Votes = a.Votes && sameDisk && !s.Joining && v.Err == nil
	return v
}

// compare corrects a voter by what the others have said.
func (p poll) compare(v *cluster.Voter, q cluster.Quorum) {
	switch a := p[v.ID]; {
	case q.Lost != nil && v.Answers && !v.Foreign && a.Generation.IsZero():
		v.Votes, v.Emptied = false, true
	case q.Leader == "" || !v.Votes:
	case a.Leader != q.Leader:
		v.Votes, v.Err = false, errors.New("it does not hear from the leader")
	case v.ID != q.Leader && a.Last+pollSlack < p[q.Leader].Committed:
		v.Votes, v.Err = false, errors.New("it has not caught up with the leader")
	}
}
