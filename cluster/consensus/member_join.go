package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/feature"
)

// A voter with an empty directory either starts for the first time or has lost its disk. A voter
// that lost its disk has forgotten what it voted for and what it acknowledged. Together with
// another voter that lags behind, it could form a majority that lacks decided entries. So a voter
// without state takes no part in Raft until it knows which case applies:
//
//   - No cluster exists yet: a majority of the first voters has no state, and none of them belongs
//     to a cluster. They bootstrap one. (If there had been a cluster, its majority would be gone.)
//     A voter that has just bootstrapped a cluster counts as one without state, but only for the
//     voters with which it bootstrapped. Others may have made decisions without it, and have lost
//     their disks since. So those wait until the first voters have elected a leader.
//   - A cluster exists, and a node of it has met a voter with this ID and another disk. This voter
//     is refused for good.
//   - A cluster exists, but no node of it has met this voter with another disk. The leader takes
//     the voter's vote away, which needs a majority of the others, and lets it in. The voter gets
//     its vote back when it has the log up to that point. So even if no node remembers the lost
//     disk, no decision depends on it.
//
// With Options.Readmit, the last two cases are one: the disk comes in as a new voter. See
// member_readmit.go.
//
// A disk is identified by a random ID in its stable store. Voters send each other theirs, and each
// voter stores what it has heard.

func (c *Coordinator) hasState() bool { return c.raft() != nil && c.raft().LastIndex() > 0 }

// probeInterval is how often voters tell each other about their disks.
const probeInterval = 5 * time.Second

// runMembership gets this voter its vote. After that it keeps telling the others about this voter's
// disk.
func (c *Coordinator) runMembership() {
	for c.ctx.Err() == nil && c.fsm.halted() == nil && c.diskFault() == nil {
		pause := c.opts.Timing.Heartbeat / 4
		err := c.settleDamage()
		switch s, listed := c.own(); {
		case c.opts.old:
			return
		case c.putBack.Load() != nil:
			err = c.dropServerID(c.putBack.Load())
		case c.wasPutBack() && !listed:
			err = c.regainServerID()
		case c.store == nil: // nothing that it promises survives anyway
			pause = c.takePart(s, listed, pause)
		case c.standsBy():
			pause, err = 2*c.opts.Timing.Heartbeat, c.lookForServerID()
		case !c.hasState():
			err = c.bootstrapOrJoin()
		case c.idNamesDisk() && (!listed || !s.Votes) && c.removed.Load() == nil:
			err = c.earnVote(listed)
		case c.leftOut():
			c.introduce(false)
			err = c.requestAdmission(true)
		case listed && !s.Votes &&
			!c.idNamesDisk(): // it has the log up to where it lost its vote
			err = c.requestJoin()
		default:
			pause = c.takePart(s, listed, pause)
		}
		if errors.Is(err, ErrStateLost) || errors.Is(err, errClusterName) {
			c.log.Warn("this voter does not vote", "error", err)
			c.outside.Store(&err)
			return
		}
		if err != nil {
			c.log.Debug("this voter has no vote yet", "error", err)
		}
		c.idle(pause)
	}
}

// idle waits for d. A voter without a vote cuts a long wait short: the majority may be lost.
func (c *Coordinator) idle(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	c.sleep(min(d, c.opts.Timing.Heartbeat) / 2)
	stir := c.wake
	if d < probeInterval {
		stir = nil
	}
	select {
	case <-t.C:
	case <-stir:
	case <-c.ctx.Done():
	}
}

// takePart does the periodic tasks of a voter. It returns when to call it again: after pause, if
// some voter has not yet heard of this voter's disk, or the leader may lack its feature level.
func (c *Coordinator) takePart(self raftnode.Server, listed bool,
	pause time.Duration) time.Duration {
	if c.inTouch() {
		c.outside.Store(nil)
	}
	if c.introduce(listed) && !c.levelIsDue() {
		pause = probeInterval
	}
	if c.readmits() && c.fsm.current().IsZero() {
		return pause // leftOut looks after it
	}
	if time.Since(c.placed) >= probeInterval {
		c.placed = time.Now()
		if listed && self.Votes {
			c.correctAddress(self.Address.Peer().Addr)
		}
		c.noticeRemoval()
	}
	return pause
}

// noticeRemoval finds out whether this voter was removed while it was away. It then gets nothing
// from the leader any more, so its own log may never show that.
func (c *Coordinator) noticeRemoval() {
	if c.inTouch() {
		c.removed.Store(nil)
		return
	}
	if !c.hasState() || c.removed.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	list, err := c.Voters(ctx)
	switch {
	case err != nil:
	case !lists(list, c.opts.ID):
		c.noteUnlisted("its node goes on; for another voter, start one with another ID and an " +
			"empty directory")
	case c.store != nil && !c.inTouch() &&
		(c.opts.Readmit || feature.DiskIDs.OpenAt(c.View().Level)):
		// the node may be listed with another disk; the next round asks again
		_ = c.claim(wishNothing)
	}
}

func (c *Coordinator) noteRemoval(advice string) {
	err := fmt.Errorf("%w: %s", ErrRemoved, advice)
	c.removed.Store(&err)
	c.log.Warn("this voter was removed, and does not vote", "id", c.opts.ID, "error", err)
}

func stateLost(id string) error {
	return fmt.Errorf("%w: voter %q has voted with another disk; call RemoveVoter for it, "+
		"then AddVoter for one with another ID and an empty directory", ErrStateLost, id)
}

// requestJoin asks the leader to let this voter in, or to give it its vote.
func (c *Coordinator) requestJoin() error {
	ctx, cancel := context.WithTimeout(c.ctx, 2*c.stepTimeout())
	defer cancel()
	me := introduction{id: c.opts.ID, disk: c.disk(), votes: c.hasState(), level: c.opts.level}
	_, err := c.ask(ctx, wire.AskJoin, me.encode(),
		func(*leadership) ([]byte, error) { return nil, nil })
	// The leader runs an older release. A voter that is not listed waits to be added, and counts
	// for nothing until then.
	if errors.Is(err, ErrProtocol) {
		var list []Peer
		if list, err = c.Voters(ctx); err == nil &&
			slices.ContainsFunc(list, func(p Peer) bool { return p.ID == c.opts.ID }) {
			err = fmt.Errorf("%w: the leader is of an older release, which cannot let a voter in "+
				"that has no state", cluster.ErrFeatureLevel)
		}
	}
	if err == nil {
		c.layer.Admit()
	}
	return err
}

// serveJoin is the leader's side of requestJoin.
func (c *Coordinator) serveJoin(ctx context.Context, body []byte) error {
	i, err := decodeIntroduction(body)
	if err != nil {
		return err
	}
	if level := c.fsm.latest().Level; i.level < level {
		return fmt.Errorf("%w: voter %q knows level %d, and the cluster is at %d; "+
			"start a newer program there",
			cluster.ErrFeatureLevel, i.id, i.level, level)
	}
	return c.changing(ctx, func() error { return c.advanceJoin(ctx, i) })
}

// advanceJoin takes the next step for a voter whose server ID names no disk.
func (c *Coordinator) advanceJoin(ctx context.Context, i introduction) error {
	id, old := serverid.ID(i.id), c.recordedDisk(i.id)
	if c.readmits() {
		old = c.firstDisk(i.id)
	}
	s, listed := c.listed(i.id)
	if !old.IsZero() && old != i.disk || listed && s.ID != id {
		return stateLost(i.id)
	}
	var err error
	switch {
	// A companion never voted.
	case listed && s.Votes && c.recordedDisk(i.id).IsZero() && !c.companion(i):
		if err := c.barrierWithout(ctx, id); err != nil {
			return err
		}
		err = c.raft().Demote(ctx, id)
	case listed && !s.Votes && i.votes:
		err = c.raft().AddVoter(ctx, id, s.Address)
	}
	// Otherwise the voter already votes with this disk, has yet to get the log, or waits for
	// AddVoter.
	if err == nil && listed {
		c.recordDisk(i.id, i.disk)
	}
	return err
}
