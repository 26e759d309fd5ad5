package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/membership"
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
	for damaged := c.hasDamage(); c.ctx.Err() == nil && !c.stopped(); {
		life := c.review()
		damaged = damaged || c.wasPutBack()
		if damaged && (life.May().Has(membership.Vote) || c.sitsOut()) {
			damaged = c.settleDamage() != nil // the next round tries again
		}
		pause, err := c.nextStep(life)
		switch {
		case errors.Is(err, ErrStateLost):
			c.notice(membership.StateLost, err)
			return
		case errors.Is(err, errClusterName):
			c.notice(membership.BadName, err)
			return
		case err != nil:
			c.log.Debug("this voter has no vote yet", "error", err)
		}
		c.idle(pause)
	}
}

// nextStep takes one step towards a vote, or does the periodic tasks of a voter. It returns when to
// call it again.
func (c *Coordinator) nextStep(life membership.Life) (time.Duration, error) {
	pause := c.opts.Timing.Heartbeat / 4
	switch s, listed := c.own(); {
	case life.Seat == membership.PutBack:
		return pause, c.dropServerID(life.SeatErr)
	case c.wasPutBack() && !listed:
		return pause, c.regainServerID()
	case c.store == nil: // nothing that it promises survives anyway
		return c.takePart(s, listed, pause), nil
	case standsBy(life.Seat):
		return 2 * c.opts.Timing.Heartbeat, c.lookForServerID()
	case !c.hasState():
		return pause, c.bootstrapOrJoin()
	case c.idNamesDisk() && (!listed || !s.Votes) && !life.Seat.Unlisted():
		return pause, c.earnVote(listed)
	case c.leftOut():
		c.introduce(false)
		return pause, c.requestAdmission(true)
	case listed && !s.Votes && !c.idNamesDisk(): // it has the log up to where it lost its vote
		return pause, c.requestJoin()
	case c.readmits() && c.fsm.current().IsZero():
		return c.takePart(s, listed, pause), c.renewCompanions()
	default:
		return c.takePart(s, listed, pause), nil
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
		c.notice(membership.Admitted, nil)
	}
	if c.introduce(listed) && c.level() >= feature.Floor {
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
		c.notice(membership.Listed, nil)
		return
	}
	if !c.hasState() || c.life().Seat.Unlisted() || c.soleWait() > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	list, err := c.Voters(ctx)
	switch {
	case err != nil:
	case !lists(list, c.opts.ID):
		c.noteUnlisted()
	case c.store != nil && !c.inTouch():
		// the node may be listed with another disk; the next round asks again
		_ = c.claim(wishNothing)
	}
}

func stateLost(id string) error {
	return fmt.Errorf("%w: voter %q has voted with another disk; %s", ErrStateLost, id,
		membership.Refused.Row().Remedy)
}

// requestJoin asks the leader to let this voter in, or to give it its vote.
func (c *Coordinator) requestJoin() error {
	ctx, cancel := context.WithTimeout(c.ctx, 2*c.stepTimeout())
	defer cancel()
	me := introduction{id: c.opts.ID, disk: c.disk(), votes: c.hasState(), level: c.opts.level}
	_, err := c.ask(ctx, wire.AskJoin, me.encode(),
		func(*leadership) ([]byte, error) { return nil, nil })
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
	if err := c.Refusal(); err != nil {
		return err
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
