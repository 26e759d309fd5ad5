package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// A stand-in has the vote of a peer that is leaving or gone. A vote moves by three entries of the
// log. The leader adds a server without a vote. Its disk finds it there, gets the log, and claims
// the vote, as in member_readmit.go. Then the leader removes the old server. Each step follows from
// the log alone, so anybody may die at any point.

// errStandsBy is why a voter with Options.StandBy has no vote, if nothing is wrong with that.
var errStandsBy = errors.New("it stands by")

// MoveVotes takes the next step to move the votes of leaving nodes to able ones. Call it again and
// again on all voters. It does nothing except on the leader.
//
// able lists nodes with Options.StandBy that run and are to stay, the preferred ones first. A vote
// is removed only after another was added, and only if a majority of the rest works. A node of
// Options.Peers gets a vote when it is able, however it lost its own. So at rest there are as many
// votes as Peers. The leader goes by its own list: do not call MoveVotes while that may be wrong.
func (c *Coordinator) MoveVotes(ctx context.Context, leaving []string, able []Peer) error {
	if c.leads() == nil || c.lacks(membership.Serve) != nil {
		return nil
	}
	before := c.raft().Servers()
	out, in := c.nextMove(before, leaving, able)
	change := func(f func() error) error {
		return c.changing(ctx, func() error {
			if !slices.Equal(before, c.raft().Servers()) {
				return unavailable(errors.New("the voters have changed meanwhile"))
			}
			return f()
		})
	}
	switch {
	case out == c.serverID():
		c.raft().HandOver() // a leader that removes itself leaves the others to an election
	case out != "":
		if err := change(func() error { return c.removeServer(ctx, out) }); err != nil {
			return err
		}
		c.log.Info("a voter is no longer needed, and was removed", "voter", out.Node())
	case in.ID != "":
		s, err := c.probe(ctx, in, false)
		if err != nil {
			return err
		}
		if s.disk.IsZero() || !s.generation.IsZero() && s.generation != c.generation() {
			return fmt.Errorf("%w: %q has no disk for votes of this cluster",
				cluster.ErrRefused, in.ID)
		}
		return change(func() error { return c.replace(ctx, "", claim{Peer: in, disk: s.disk}) })
	}
	return nil
}

// nextMove returns the server to remove, or the node to add, or neither.
func (c *Coordinator) nextMove(
	servers []raftnode.Server, leaving []string, able []Peer,
) (out serverid.ID, in Peer) {
	var going, standIns []serverid.ID
	free := slices.Clone(able)
	for _, s := range servers {
		id := s.ID.Node()
		free = slices.DeleteFunc(free, func(p Peer) bool { return p.ID == id })
		// A voter that an operator has added has no disk in its server ID.
		standsIn := !lists(c.opts.Peers, id) && !s.ID.Disk().IsZero()
		switch leaves := slices.Contains(leaving, id); {
		case !s.Votes && len(servers) > len(c.opts.Peers) && !lists(able, id):
			return s.ID, Peer{}
		case !s.Votes && !leaves:
			return "", Peer{} // it is getting the log
		case leaves:
			going = append(going, s.ID)
		case standsIn:
			standIns = append(standIns, s.ID)
		}
	}
	peer := slices.IndexFunc(free, func(p Peer) bool { return lists(c.opts.Peers, p.ID) })
	switch surplus := len(servers) > len(c.opts.Peers); {
	case surplus && len(going) > 0:
		return c.leastNeeded(going), Peer{}
	case surplus && len(standIns) > 0:
		return c.leastNeeded(standIns), Peer{}
	case len(going) > 0 && len(free) > 0, peer >= 0:
		return "", free[max(peer, 0)]
	}
	return "", Peer{}
}

// answers reports whether a server has answered this leader lately.
func (c *Coordinator) answers(server serverid.ID) bool {
	return server == c.serverID() || c.raft().Reachable(server)
}

// leastNeeded returns a server that does not answer, or else the first.
func (c *Coordinator) leastNeeded(servers []serverid.ID) serverid.ID {
	return servers[max(0, slices.IndexFunc(servers,
		func(s serverid.ID) bool { return !c.answers(s) }))]
}

// standsBy reports whether this voter waits to be given a server ID.
func (c *Coordinator) standsBy() bool { return standsBy(c.life().Seat) }

func standsBy(s membership.Seat) bool { return s == membership.Spare || s == membership.StandingBy }

// isStandbyOrUnlisted reports whether this voter stands by, or will once it has noticed its
// removal. Raft does not tell it who leads.
func (c *Coordinator) isStandbyOrUnlisted() bool {
	if !c.opts.StandBy || !c.hasState() || c.standsBy() {
		return c.standsBy()
	}
	_, listed := c.listed(c.opts.ID)
	return !listed
}

// lookForServerID takes the server ID that the leader has added for this node, if there is one.
func (c *Coordinator) lookForServerID() error {
	if c.View().Version == 0 {
		return nil // it has found no cluster yet
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	list, err := c.Voters(ctx)
	if err != nil {
		return err
	}
	if !lists(list, c.opts.ID) {
		c.unlistedAt.Store(new(time.Now()))
		// An empty peer goes on asking: the leader may have it in its Peers by now.
		if c.opts.Voter || c.hasState() {
			return nil
		}
	}
	if !c.hasState() {
		return c.claim(wishServerID) // the server ID may be that of a disk that this node has lost
	}
	if err := c.claim(wishNothing); err != nil {
		return err
	}
	if c.inTouch() && c.standsBy() {
		c.notice(membership.Listed, nil)
	}
	return nil
}

// sitsOut reports whether a leader has just said that this voter is not listed. Its own log may
// never show that, and Raft would campaign for ever. The word expires, because the next leader may
// lack the removal, and this voter may be needed to elect one.
func (c *Coordinator) sitsOut() bool {
	at := c.unlistedAt.Load()
	return at != nil && time.Since(*at) < c.stepTimeout()
}

// noteUnlisted notes that this node is not listed. With Options.StandBy that is no fault.
func (c *Coordinator) noteUnlisted() {
	if !c.opts.StandBy {
		c.notice(membership.NotListed, ErrRemoved)
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	if list, err := c.Voters(ctx); err == nil { // otherwise the next round asks again
		c.led.Store(true) // if it has founded a cluster, that has come to nothing
		c.notice(membership.NotNeeded, nil)
		c.log.Info("this voter stands by, because others have the votes", "voters", peerNames(list))
	}
}
