package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// This file finds voters that have moved. Raft's log has one address for each voter, and Raft dials
// no other. Options.Peers and Options.Seeds tell where the voters are now, and are tried too. After
// all voters have moved, no leader exists that could write the new addresses into the log.

// maxSeedPause is the longest pause between two searches at the seeds by a coordinator that is not
// a voter: nobody tells it that its voters have moved.
const maxSeedPause = 30 * time.Second

// searchSeeds asks at the seeds which nodes are there. A voter does so only while it does not hear
// from its leader.
func (c *Coordinator) searchSeeds() {
	for pause := c.stepTimeout(); c.ctx.Err() == nil && c.halted() == nil; c.sleep(pause) {
		if c.inTouch() {
			pause = c.stepTimeout()
			continue
		}
		for _, addr := range c.opts.Seeds {
			if addr != c.opts.Transport.Addr() {
				c.dialSeed(addr)
			}
		}
		if c.raft() == nil {
			pause = wait.Double(pause, 0, maxSeedPause)
		}
	}
}

// dialSeed stores which node answers at a seed.
func (c *Coordinator) dialSeed(addr string) {
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	s, err := c.opts.Transport.Dial(ctx, transport.Peer{Addr: addr}, wire.Protocol)
	if err != nil {
		c.log.Debug("nobody answers at a seed", "addr", addr, "error", err)
		return
	}
	p := Peer{ID: string(s.Peer().ID), Addr: addr}
	_ = s.Close()
	if p.ID == "" || p.ID == c.opts.ID {
		return
	}
	c.seedsMu.Lock()
	defer c.seedsMu.Unlock()
	c.seeds = append(slices.DeleteFunc(c.seeds, func(q Peer) bool { return q.Addr == addr }), p)
	all := union(*c.voters.Load(), c.seeds)
	c.voters.Store(&all)
}

// correctAddress replaces this voter's address in Raft's log by the one in Options.Peers, if the
// two differ. The leader first checks that this voter answers there.
func (c *Coordinator) correctAddress(logged string) {
	i := slices.IndexFunc(c.opts.Peers, func(p Peer) bool { return p.ID == c.opts.ID })
	if i < 0 || c.opts.Peers[i].Addr == logged {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, 2*c.stepTimeout())
	defer cancel()
	// A process that the cluster has not admitted may run on a copy, beside the real voter.
	for admits := private.Of(&c.opts).Admits; admits != nil && !admits(c.View()); {
		if wait.Sleep(ctx, askPause) != nil {
			return
		}
	}
	list, err := c.Voters(ctx)
	if err == nil && !slices.ContainsFunc(list, func(p Peer) bool { return p.ID == c.opts.ID }) {
		return // it was removed, which its own log may never show
	}
	if err == nil {
		err = c.AddVoter(ctx, c.opts.Peers[i])
	}
	if err != nil { // an outdated list, or no leader
		c.log.Debug("this voter's address is not corrected", "from", logged,
			"to", c.opts.Peers[i].Addr, "error", err)
		return
	}
	c.log.Info("this voter has moved", "from", logged, "to", c.opts.Peers[i].Addr)
}
