package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
)

// AddVoterAt is AddVoter for callers that do not import this package, such as kvhttp.Admin.
func (c *Coordinator) AddVoterAt(ctx context.Context, id, addr string) error {
	return c.AddVoter(ctx, Peer{ID: id, Addr: addr})
}

// AddVoter makes a node a voter, or changes a voter's address. The node must have been opened with
// Options.Voter, or be one of the first voters. Add one voter at a time, and wait until it is
// decided. The other voters learn of the change by themselves.
func (c *Coordinator) AddVoter(ctx context.Context, p Peer) error {
	body := encodePeers([]Peer{p})
	_, err := c.ask(ctx, wire.AskAdd, body,
		func(*leadership) ([]byte, error) { return c.changeVoters(ctx, wire.AskAdd, body) })
	return err
}

// RemoveVoter removes a voter: for good, or to replace it by one with an empty directory and
// another ID. With Options.Readmit, a voter of Peers stays removed only while it has its disk.
// Package kvhost also gives it a vote again when Peers changes.
//
// The leader refuses with cluster.ErrRefused unless a majority of the remaining voters stores a new
// entry. So while a voter is down, remove that one first.
func (c *Coordinator) RemoveVoter(ctx context.Context, id string) error {
	body := encodePeers([]Peer{{ID: id}})
	_, err := c.ask(ctx, wire.AskRemove, body,
		func(*leadership) ([]byte, error) { return c.changeVoters(ctx, wire.AskRemove, body) })
	return err
}

// Voters returns the voters as the leader knows them.
func (c *Coordinator) Voters(ctx context.Context) ([]Peer, error) {
	var list []Peer
	body, err := c.ask(ctx, wire.AskVoters, nil, func(*leadership) ([]byte, error) {
		list = c.configuration()
		return nil, nil
	})
	if err == nil && body != nil {
		list, err = decodePeers(body)
	}
	if err == nil {
		c.learn(list)
	}
	return list, err
}

// invite makes a future voter listen to Raft before it counts for the majority. If the leader had
// to wait for a voter that does not answer, it would not stay leader for long.
// It returns the voter's server ID.
func (c *Coordinator) invite(ctx context.Context, p Peer) (serverid.ID, error) {
	server := serverid.ID(p.ID)
	s, err := c.probe(ctx, p, true)
	if err != nil {
		return server, nil // checkCandidate reports it
	}
	if !s.disk.IsZero() && c.checkCandidate(ctx, p, s.disk) == nil {
		return serverid.WithDisk(p.ID, s.disk), nil
	}
	if old := c.recordedDisk(p.ID); !old.IsZero() && !s.disk.IsZero() && s.disk != old {
		return server, stateLost(p.ID)
	}
	// It is a known voter at a new address. If it has no state, it comes in by serveJoin.
	if _, listed := c.listed(p.ID); listed {
		return server, nil
	}
	if err := c.raft().Barrier(ctx); err != nil {
		return server, err
	}
	_, err = c.sendProbe(ctx, p, introduction{id: c.opts.ID, disk: c.disk(), votes: true,
		level: c.opts.level, adds: true})
	if err == nil && s.generation.IsZero() && !s.blank {
		// The vote goes to this disk. Otherwise advanceJoin would take it away again, and after
		// Recover authorize would expect the disk with which the node bootstrapped.
		c.recordDisk(p.ID, s.disk)
	}
	return server, err
}

// changing calls change while no other change of the voters is under way, and after a majority has
// confirmed this leader. A change that cannot be committed would still alter who is a majority.
func (c *Coordinator) changing(ctx context.Context, change func() error) error {
	select {
	case c.changes <- struct{}{}:
		defer func() { <-c.changes }()
	case <-ctx.Done():
		return unavailable(ctx.Err())
	}
	if err := c.raft().Barrier(ctx); err != nil {
		return err
	}
	return change()
}

// changeVoters changes or lists the voters in Raft's configuration.
func (c *Coordinator) changeVoters(ctx context.Context, k wire.Kind, body []byte) ([]byte, error) {
	if k == wire.AskVoters {
		return encodePeers(c.configuration()), nil
	}
	list, err := decodePeers(body)
	if err != nil || len(list) != 1 {
		return nil, errors.Join(fmt.Errorf("%w: %d voters at once", ErrProtocol, len(list)), err)
	}
	p := list[0]
	if k == wire.AskAdd {
		return nil, c.addVoter(ctx, p)
	}
	return nil, c.changing(ctx, func() error {
		s, listed := c.listed(p.ID)
		if !listed {
			return nil
		}
		return c.removeServer(ctx, s.ID)
	})
}

// addVoter is the leader's side of AddVoter.
func (c *Coordinator) addVoter(ctx context.Context, p Peer) error {
	server, err := c.invite(ctx, p)
	if err != nil {
		return err
	}
	if err := c.checkCandidate(ctx, p, server.Disk()); err != nil {
		return err
	}
	return c.changing(ctx, func() error {
		if s, listed := c.listed(p.ID); listed && s.ID != server {
			return fmt.Errorf("%w: voter %q has another disk now; call RemoveVoter first",
				cluster.ErrRefused, p.ID)
		}
		return c.raft().AddVoter(ctx, server, server.At(p.Addr))
	})
}

// checkCandidate checks that a new voter is there and belongs to this cluster, before it counts for
// a majority.
func (c *Coordinator) checkCandidate(ctx context.Context, p Peer, disk cluster.ID) error {
	ctx, cancel := context.WithTimeout(ctx, c.stepTimeout())
	defer cancel()
	conn, err := c.layer.DialAt(ctx, p.transportPeer(), disk) // this address only
	if err != nil {
		if errors.Is(err, ErrOtherCluster) {
			return err
		}
		return fmt.Errorf("%w: voter %q cannot be reached at %s; open it first: %w",
			cluster.ErrRefused, p.ID, p.Addr, err)
	}
	return conn.Close()
}

// configuration returns the voters as this voter knows them.
func (c *Coordinator) configuration() (list []Peer) {
	for _, s := range c.raft().Servers() {
		list = append(list, Peer{ID: s.ID.Node(), Addr: s.Address.Peer().Addr})
	}
	return list
}
