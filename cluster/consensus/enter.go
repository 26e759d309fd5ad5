package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/transport"
)

// A voter with an empty directory either starts for the first time or has lost its disk. A voter
// that lost its disk has forgotten what it voted for and what it acknowledged. Together with
// another voter that lags behind, it could form a majority that lacks decided entries. So a voter
// without state takes no part in Raft until it knows which case applies:
//
//   - No cluster exists yet: a majority of the first voters has no state, and none of them belongs
//     to a cluster. They found one. (If there had been a cluster, its majority would be gone.) A
//     voter that has just founded a cluster counts as one without state, but only for the voters
//     with which it founded. Others may have made decisions without it, and have lost their disks
//     since. So those wait until the founders have elected a leader.
//   - A cluster exists, and a node of it has met a voter with this ID and another disk. This voter
//     is refused for good.
//   - A cluster exists, but no node of it has met this voter with another disk. The leader takes
//     the voter's vote away, which needs a majority of the others, and lets it in. The voter gets
//     its vote back when it has the log up to that point. So even if no node remembers the lost
//     disk, no decision depends on it.
//
// With Options.Readmit, the last two cases are one: the disk comes in as a new voter. See
// readmit.go.
//
// A disk is identified by a random ID in its stable store. Voters send each other theirs, and each
// voter stores what it has heard.

// founder reports whether this is one of the first voters.
func (c *Coordinator) founder() bool { return c.raft() != nil && c.mayFound() }

func (c *Coordinator) mayFound() bool { return !c.opts.Voter && c.kept(neverFoundKey).IsZero() }

func (c *Coordinator) hasState() bool { return c.raft() != nil && c.raft().LastIndex() > 0 }

// meetAgain is how often voters tell each other about their disks.
const meetAgain = 5 * time.Second

// enter gets this voter its vote. After that it keeps telling the others about this voter's disk.
func (c *Coordinator) enter() {
	for c.ctx.Err() == nil && c.fsm.halted() == nil && c.diskFault() == nil {
		pause := c.opts.Timing.Heartbeat / 4
		err := c.settleDamage()
		switch s, listed := c.own(); {
		case c.opts.old:
			return
		case c.exposed.Load() != nil:
			err = c.leaveSeat(c.exposed.Load())
		case c.wasPutBack() && !listed:
			err = c.regainSeat()
		case c.store == nil: // nothing that it promises survives anyway
			pause = c.takePart(s, listed, pause)
		case c.standsBy():
			pause, err = 2*c.opts.Timing.Heartbeat, c.lookForSeat()
		case !c.hasState():
			err = c.begin()
		case c.seated() && (!listed || s.Suffrage != raft.Voter) && c.removed.Load() == nil:
			err = c.earnVote(listed)
		case c.leftOut():
			c.introduce(false)
			err = c.comeIn(true)
		case listed && s.Suffrage == raft.Nonvoter &&
			!c.seated(): // it has the log up to where it lost its vote
			err = c.askIn()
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
	c.rest(min(d, c.opts.Timing.Heartbeat) / 2)
	stir := c.stir
	if d < meetAgain {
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
func (c *Coordinator) takePart(self raft.Server, listed bool, pause time.Duration) time.Duration {
	if c.inTouch() {
		c.outside.Store(nil)
	}
	if c.introduce(listed) && !c.levelIsDue() {
		pause = meetAgain
	}
	if c.readmits() && c.fsm.current().IsZero() {
		return pause // leftOut looks after it
	}
	if time.Since(c.placed) >= meetAgain {
		c.placed = time.Now()
		if listed && self.Suffrage == raft.Voter {
			c.correct(peerAt(self.Address).Addr)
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
	ctx, cancel := context.WithTimeout(c.ctx, c.patience())
	defer cancel()
	list, err := c.Voters(ctx)
	switch {
	case err != nil:
	case !lists(list, c.opts.ID):
		c.noteUnlisted("its node goes on; for another voter, start one with another ID and an empty directory")
	case c.store != nil && !c.inTouch() && (c.opts.Readmit || c.View().Level >= seatLevel):
		_ = c.claim(wishNothing) // the node may be listed with another disk; the next round asks again
	}
}

func (c *Coordinator) noteRemoval(advice string) {
	err := fmt.Errorf("%w: %s", ErrRemoved, advice)
	c.removed.Store(&err)
	c.log.Warn("this voter was removed, and does not vote", "id", c.opts.ID, "error", err)
}

// census is what the other voters tell one without state. It goes by ID, because one voter may
// answer at two addresses.
type census struct {
	fresh      map[string]cluster.ID // first voters that would found with this one, and their disks
	blank      map[string]bool       // first voters that have just founded
	either     map[string]bool
	belongs    bool       // a cluster exists
	generation cluster.ID // of that cluster, if a voter tells it
	lost       error      // ErrStateLost, if a voter has met this node with another disk
}

func (c *Coordinator) census() census {
	n := census{fresh: map[string]cluster.ID{}, blank: map[string]bool{}, either: map[string]bool{}}
	if c.founder() {
		n.fresh[c.opts.ID], n.either[c.opts.ID] = c.disk(), true
	}
	for p, s := range c.visitAll(c.known(), false) {
		switch {
		case errors.Is(s.err, ErrProtocol):
			n.belongs = true // an older release founds a cluster as soon as it starts
		case s.err != nil:
		case !s.generation.IsZero():
			n.belongs, n.generation = true, s.generation
			if !s.met.IsZero() && s.met != c.disk() {
				n.lost = stateLost(c.opts.ID)
			}
		// One that was found at a seed says nothing about the majority of the first voters.
		case (s.founds || s.blank) && lists(c.opts.Peers, p.ID):
			n.either[p.ID] = true
			if s.blank {
				n.blank[p.ID] = true
			}
			if s.founds {
				n.fresh[p.ID] = s.disk
			}
		}
	}
	return n
}

// begin finds out what an empty directory means, and acts on it.
func (c *Coordinator) begin() error {
	n := c.census()
	if c.readmits() {
		if err := c.sawCluster(n.generation); err != nil {
			return err
		}
	}
	all, ready := len(c.opts.Peers), len(n.fresh)
	if n.belongs || ready <= all/2 {
		c.enough = time.Time{}
	}
	switch {
	case n.belongs && (c.readmits() || c.seated()):
		return c.comeIn(n.lost != nil)
	case n.lost != nil:
		return n.lost
	case n.belongs:
		return c.askIn()
	case c.seated(), !c.kept(seenKey).IsZero() && len(n.either) < all:
		return errors.New("waiting for all peers, because one may have the log of a cluster")
	case !c.founder() || ready <= all/2:
		return errors.New("a majority of the first voters has to be up to found a cluster")
	case len(n.blank) == 0 && ready < all && c.othersCome():
		return errors.New("waiting a moment for the rest of the first voters")
	}
	return c.found(n)
}

// found founds the cluster, with the fresh voters of a census as companions.
func (c *Coordinator) found(n census) error {
	if err := c.checkName(); err != nil {
		return err
	}
	for id, disk := range n.fresh {
		if err := c.store.Set([]byte(companionKey+id), disk[:]); err != nil {
			return fmt.Errorf("note with whom it founds: %w", err)
		}
	}
	err := wait(c.ctx, c, func() raft.Future {
		return c.raft().BootstrapCluster(bootstrap(c.opts.Peers))
	})
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("found the cluster: %w", err)
	}
	absent := slices.DeleteFunc(slices.Clone(c.opts.Peers),
		func(p Peer) bool { return n.either[p.ID] })
	if err == nil && len(absent) > 0 {
		c.log.Warn("this voter founds a new, empty cluster, although a peer that did not answer "+
			"may have the data of an earlier one; to rule that out, set "+
			"kvhost.Options.WaitForAllPeers or consensus.Options.Returning",
			"voters", peerNames(absent))
	}
	c.told.Store(nil)
	c.layer.admit()
	return nil
}

// undoHalfABootstrap lets a voter start over if it died while it founded a cluster. Raft writes the
// first term, and then the entry that lists the voters. No voter leads in the first term. So a
// voter that knows that term and has no entry has taken part in nothing.
func (c *Coordinator) undoHalfABootstrap(snaps raft.SnapshotStore) error {
	term, err := c.store.GetUint64([]byte(currentTermKey))
	last, _ := c.store.LastIndex()
	if err != nil || term != 1 || last > 0 {
		return err
	}
	if list, err := snaps.List(); err != nil || len(list) > 0 {
		return err
	}
	return c.store.SetUint64([]byte(currentTermKey), 0)
}

var errClusterName = fmt.Errorf("%w: no cluster is founded with this name", cluster.ErrInvalid)

// checkName refuses to found a cluster with a ClusterID or a voter's ID that people would confuse
// with others. A cluster that an earlier release founded keeps its names.
func (c *Coordinator) checkName() error {
	for _, p := range c.opts.Peers {
		if err := names.Check(p.ID); err != nil {
			return fmt.Errorf("%w in Options.Peers: %w", errClusterName, err)
		}
	}
	t, ok := c.opts.Transport.(transport.Clustered)
	if !ok {
		return nil
	}
	if err := names.Check(t.ClusterID()); err != nil {
		return fmt.Errorf("%w as ClusterID: %w", errClusterName, err)
	}
	return nil
}

// othersCome reports whether to wait for the rest of the first voters before founding the cluster.
// Hosts that are started together should all have their vote from the beginning.
func (c *Coordinator) othersCome() bool {
	if c.enough.IsZero() {
		c.enough = time.Now()
	}
	return time.Since(c.enough) < c.patience()
}

func stateLost(id string) error {
	return fmt.Errorf("%w: voter %q has voted with another disk; call RemoveVoter for it, then AddVoter for one with another ID and an empty directory", ErrStateLost, id)
}

// askIn asks the leader to let this voter in, or to give it its vote.
func (c *Coordinator) askIn() error {
	ctx, cancel := context.WithTimeout(c.ctx, 2*c.patience())
	defer cancel()
	me := introduction{id: c.opts.ID, disk: c.disk(), votes: c.hasState(), level: c.opts.level}
	_, err := c.ask(ctx, askEnter, me.encode(), func(*leadership) ([]byte, error) { return nil, nil })
	// The leader runs an older release. A voter that is not listed waits to be added, and counts
	// for nothing until then.
	if errors.Is(err, ErrProtocol) {
		var list []Peer
		if list, err = c.Voters(ctx); err == nil && slices.ContainsFunc(list, func(p Peer) bool { return p.ID == c.opts.ID }) {
			err = fmt.Errorf("%w: the leader is of an older release, which cannot let a voter in that has no state", cluster.ErrFeatureLevel)
		}
	}
	if err == nil {
		c.layer.admit()
	}
	return err
}

// letIn is the leader's side of askIn.
func (c *Coordinator) letIn(ctx context.Context, body []byte) error {
	i, err := decodeIntroduction(body)
	if err != nil {
		return err
	}
	if level := c.fsm.latest().Level; i.level < level {
		return fmt.Errorf("%w: voter %q knows level %d, and the cluster is at %d; start a newer program there",
			cluster.ErrFeatureLevel, i.id, i.level, level)
	}
	return c.changing(ctx, func() error { return c.moveIn(ctx, i) })
}

// moveIn takes the next step for a voter whose seat names no disk.
func (c *Coordinator) moveIn(ctx context.Context, i introduction) error {
	id, old := raft.ServerID(i.id), c.met(i.id)
	if c.readmits() {
		old = c.firstDisk(i.id)
	}
	s, listed := c.listed(i.id)
	if !old.IsZero() && old != i.disk || listed && s.ID != id {
		return stateLost(i.id)
	}
	var call func() raft.Future
	switch {
	// A companion never voted.
	case listed && s.Suffrage == raft.Voter && c.met(i.id).IsZero() && !c.companion(i):
		if err := c.barrierWithout(ctx, id); err != nil {
			return err
		}
		call = func() raft.Future { return c.raft().DemoteVoter(id, 0, c.patience()) }
	case listed && s.Suffrage != raft.Voter && i.votes:
		call = func() raft.Future { return c.raft().AddVoter(id, s.Address, 0, c.patience()) }
	}
	// Otherwise the voter already votes with this disk, has yet to get the log, or waits for
	// AddVoter.
	if call != nil {
		if err := wait(ctx, c, call); err != nil {
			return err
		}
	}
	if listed {
		c.meet(i.id, i.disk)
	}
	return nil
}

// invite makes a future voter listen to Raft before it counts for the majority. If the leader had
// to wait for a voter that does not answer, it would not stay leader for long.
// It returns the voter's seat.
func (c *Coordinator) invite(ctx context.Context, p Peer) (raft.ServerID, error) {
	seat := raft.ServerID(p.ID)
	s, err := c.visit(ctx, p, true)
	if err != nil {
		// Either it runs an older release, which always listens, or it is not there. The latter
		// shows when it is dialled.
		return seat, nil
	}
	if c.fsm.latest().Level >= seatLevel && !s.disk.IsZero() &&
		c.checkCandidate(ctx, p, s.disk) == nil {
		return seatOf(p.ID, s.disk), nil
	}
	if old := c.met(p.ID); !old.IsZero() && !s.disk.IsZero() && s.disk != old {
		return seat, stateLost(p.ID)
	}
	// It is a known voter at a new address. If it has no state, it comes in by letIn.
	if _, listed := c.listed(p.ID); listed {
		return seat, nil
	}
	if err := wait(ctx, c, func() raft.Future { return c.raft().Barrier(c.patience()) }); err != nil {
		return seat, err
	}
	_, err = c.tell(ctx, p, introduction{id: c.opts.ID, disk: c.disk(), votes: true,
		level: c.opts.level, adds: true})
	if err == nil && s.generation.IsZero() && !s.blank {
		// The vote goes to this disk. Otherwise moveIn would take it away again, and after Recover
		// vouch would expect the disk with which the node founded.
		c.meet(p.ID, s.disk)
	}
	return seat, err
}
