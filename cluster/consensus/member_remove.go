package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/internal/wait"
)

// Raft goes by a new list of voters as soon as the list is in the leader's log. If no majority of
// that list works, nothing is decided any more, not even to undo the change.

// removeServer removes a server. No other function does. The caller runs inside changing.
func (c *Coordinator) removeServer(ctx context.Context, server serverid.ID) error {
	if err := c.barrierWithout(ctx, server); err != nil {
		return err
	}
	return c.raft().Remove(ctx, server)
}

// barrierWithout commits a barrier, and waits until a majority of the voters other than server has
// stored it. It returns ErrRefused if that takes too long. Heartbeats would prove less: a voter
// whose disk hangs still answers them.
func (c *Coordinator) barrierWithout(ctx context.Context, server serverid.ID) error {
	next := raftstore.Position{Term: c.raft().Term(), Index: c.raft().LastIndex() + 1}
	err := c.raft().Barrier(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.stepTimeout())
	defer cancel()
	for {
		voters, behind := c.lacking(next, server)
		switch {
		case !c.raft().IsLeader() || c.raft().Term() != next.Term:
			return unavailable(errors.New("the leader has changed meanwhile"))
		case voters == 0:
			return fmt.Errorf("%w: %q is the last voter", cluster.ErrRefused, server.Node())
		case voters-len(behind) > voters/2:
			return nil
		case wait.Sleep(ctx, c.opts.Timing.Heartbeat/50) != nil:
			return fmt.Errorf("%w: without %q, the voters would have no majority, because %q "+
				"store no new entries; first bring those back, or remove them",
				cluster.ErrRefused, server.Node(), behind)
		}
	}
}

// lacking counts the voters other than except, and returns those that have not stored an entry.
func (c *Coordinator) lacking(entry raftstore.Position, except serverid.ID) (voters int,
	behind []string) {
	for _, s := range c.raft().Servers() {
		if s.ID == except || !s.Votes {
			continue
		}
		voters++
		if s.ID != c.serverID() && !c.raft().HasStored(s.ID, entry) {
			behind = append(behind, s.ID.Node())
		}
	}
	return voters, behind
}
