package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// Raft goes by a new list of voters as soon as the list is in the leader's log. If no majority of
// that list works, nothing is decided any more, not even to undo the change.

// unseat removes a seat. No other function does. The caller runs inside changing.
func (c *Coordinator) unseat(ctx context.Context, seat raft.ServerID) error {
	if err := c.barrierWithout(ctx, seat); err != nil {
		return err
	}
	return wait(ctx, c, func() raft.Future { return c.raft().RemoveServer(seat, 0, c.patience()) })
}

// barrierWithout commits a barrier, and waits until a majority of the voters other than seat has
// stored it. It returns ErrRefused if that takes too long. Heartbeats would prove less: a voter
// whose disk hangs still answers them.
func (c *Coordinator) barrierWithout(ctx context.Context, seat raft.ServerID) error {
	next := position{c.raft().CurrentTerm(), c.raft().LastIndex() + 1}
	err := wait(ctx, c, func() raft.Future { return c.raft().Barrier(c.patience()) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	for {
		voters, behind := c.lacking(next, seat)
		switch {
		case c.raft().State() != raft.Leader || c.raft().CurrentTerm() != next.term:
			return unavailable(errors.New("the leader has changed meanwhile"))
		case voters == 0:
			return fmt.Errorf("%w: %q is the last voter", cluster.ErrRefused, nodeOf(seat))
		case voters-len(behind) > voters/2:
			return nil
		case !sleep(ctx, c.opts.Timing.Heartbeat/50):
			return fmt.Errorf("%w: without %q, the voters would have no majority, because %q "+
				"store no new entries; first bring those back, or remove them",
				cluster.ErrRefused, nodeOf(seat), behind)
		}
	}
}

// lacking counts the voters other than except, and returns those that have not stored an entry.
func (c *Coordinator) lacking(entry position, except raft.ServerID) (voters int, behind []string) {
	for _, s := range c.servers() {
		if s.ID == except || s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID != c.seat() && !c.courier.hasStored(s.ID, entry) {
			behind = append(behind, nodeOf(s.ID))
		}
	}
	return voters, behind
}
