package node

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// A sync drops the records that the primary does not have. That is right for records that were
// never committed, and after a forced failover. Otherwise the primary's disk has lost them, and
// this member may hold the last copy. So each member remembers the last commit point, and stops the
// group rather than drop a record below it.

// lastCommit is the last commit point that this node has heard of or, as a primary, has reported.
type lastCommit struct {
	disk storage.Durable // keeps it across restarts; nil in memory

	mu    sync.Mutex // taken before the engine's lock of the point
	point storage.CommitPoint
}

func (c *lastCommit) load(disk storage.Durable) {
	if c.disk = disk; disk != nil {
		c.point = disk.CommitPoint()
	}
}

// note takes the commit point of a beat. The store must be a prefix of the sender's history. A new
// primary reports 0 until its members have answered.
func (c *lastCommit) note(m *wire.Beat) {
	p := storage.CommitPoint{Group: m.Group, Epoch: m.Epoch, LSN: m.Commit}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.LSN == 0 || p.Group == c.point.Group && p.Epoch == c.point.Epoch && p.LSN <= c.point.LSN {
		return
	}
	if c.point = p; c.disk != nil {
		c.disk.SetCommitPoint(p)
	}
}

// in returns the LSN of the point, or 0 if the point is of another group.
func (c *lastCommit) in(g cluster.GroupID) cluster.LSN {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.point.Group != g {
		return 0
	}
	return c.point.LSN
}

// missingIn returns how many LSNs of committed records the base has and the primary lacks. It
// returns 0 if an operator may have given them up.
//
// A point of another group does not count. The members that leave in a split may have heard of
// records that concern only the shards that stayed.
func (c *lastCommit) missingIn(ans *wire.Answer, base storage.Base) uint64 {
	c.mu.Lock()
	p := c.point
	c.mu.Unlock()
	if p.Group != ans.Group || base.History.Group != ans.Group || len(base.History.Reigns) == 0 ||
		!ans.History.UnforcedSince(p.Epoch) {
		return 0
	}
	committed := min(p.LSN, base.LSN)
	return uint64(committed - ans.History.Common(base.History, ans.End, committed))
}

var errPrimaryLacks = errors.New("the primary lacks committed records")

// keepCommitted ends the attempt and stops the group if the answer would drop committed records.
func (a *attempt) keepCommitted(ctx context.Context, ans *wire.Answer) error {
	n := a.n
	missing := n.lastCommit.missingIn(ans, n.engine.Base())
	if missing == 0 {
		return nil
	}
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.ProposeTimeout)
	defer cancel()
	_, err := n.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g, ok := v.Groups[a.group]
		if !ok || g.Epoch != a.epoch || g.Transition.Kind == cluster.Failover {
			return nil, nil // the next attempt looks at the next primary
		}
		return cluster.BeginDispute(g, n.cfg.ID), nil
	})
	return errors.Join(fmt.Errorf("%w: this node keeps %d of them", errPrimaryLacks, missing), err)
}
