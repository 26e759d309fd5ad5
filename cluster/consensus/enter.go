package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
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
//     since. So those found only with a majority of voters that have just founded, because one of
//     them would know of such decisions.
//   - A cluster exists, and a node of it has met a voter with this ID and another disk. This voter
//     is refused for good.
//   - A cluster exists, but no node of it has met this voter with another disk. The leader takes
//     the voter's vote away, which needs a majority of the others, and lets it in. The voter gets
//     its vote back when it has the log up to that point. So even if no node remembers the lost
//     disk, no decision depends on it.
//
// A disk is identified by a random ID in its stable store. Voters send each other theirs, and each
// voter stores what it has heard.

var (
	diskKey = []byte("hessonite/disk")
	// metKey is followed by a voter's ID. It holds the generation, and the voter's disk in it.
	metKey = "hessonite/met/"

	// companionKey is followed by a voter's ID. It holds the disk that the voter had when this one
	// founded the cluster.
	companionKey = "hessonite/companion/"
)

// standing is what a coordinator answers about itself when another one introduces itself.
type standing struct {
	generation cluster.ID
	// founds means that the node is one of the first voters and knows of no cluster, and that it
	// has no state or founded a cluster together with the voter that asks.
	founds bool
	disk   cluster.ID // its own disk; zero without one
	// met is the disk with which it has met the voter that asks, or zero if it has not met it.
	met cluster.ID
	// blank means that the node is one of the first voters, and has founded a cluster but heard
	// nothing since.
	blank bool
	young bool // no older release ever decided anything in its cluster
}

func (s standing) encode() []byte {
	says := byte(0)
	if s.founds {
		says |= 1
	}
	if s.blank {
		says |= 2
	}
	if s.young {
		says |= 4
	}
	return slices.Concat([]byte{says}, s.generation[:], s.disk[:], s.met[:])
}

func decodeStanding(b []byte) (s standing, err error) {
	r := reader{b: b}
	var says [1]byte
	r.copy(says[:])
	r.copy(s.generation[:])
	r.copy(s.disk[:])
	r.copy(s.met[:])
	s.founds, s.blank, s.young = says[0]&1 != 0, says[0]&2 != 0, says[0]&4 != 0
	return s, r.end()
}

// introduction is what a voter sends about itself. votes is set if it has a vote, or all that it
// needs for one.
type introduction struct {
	id    string
	disk  cluster.ID
	votes bool
	level uint32 // the highest feature level that it knows
	adds  bool   // it leads, and is about to make the receiver a voter
}

func (i introduction) encode() []byte {
	votes := byte(0)
	if i.votes {
		votes |= 1
	}
	if i.adds {
		votes |= 2
	}
	return binary.AppendUvarint(append(append(appendText(nil, i.id), i.disk[:]...), votes), uint64(i.level))
}

func decodeIntroduction(b []byte) (i introduction, err error) {
	r := reader{b: b}
	i.id = r.text(cluster.MaxNodeID)
	r.copy(i.disk[:])
	var votes [1]byte
	r.copy(votes[:])
	i.votes, i.adds, i.level = votes[0]&1 != 0, votes[0]&2 != 0, uint32(min(r.uint(), math.MaxUint32))
	return i, r.end()
}

// openDisk reads the ID of this voter's disk. The ID is drawn at the first start.
func (c *Coordinator) openDisk() error {
	b, err := c.store.Get(diskKey)
	if err != nil {
		return err
	}
	if copy(c.disk[:], b) == 0 {
		c.disk = cluster.NewID()
		return c.store.Set(diskKey, c.disk[:])
	}
	return nil
}

// met returns the disk with which a voter has voted, as far as this voter has heard, or zero.
func (c *Coordinator) met(id string) (disk cluster.ID) {
	if c.store == nil {
		return disk
	}
	b, err := c.store.Get([]byte(metKey + id))
	now := c.fsm.current()
	if err == nil && len(b) == len(now)+len(disk) && cluster.ID(b[:len(now)]) == now {
		copy(disk[:], b[len(now):])
	}
	return disk
}

// meet stores the disk of a voter. It keeps the first one that it hears of for each voter.
func (c *Coordinator) meet(id string, disk cluster.ID) {
	now := c.fsm.current()
	if c.store == nil || disk.IsZero() || now.IsZero() || !c.met(id).IsZero() {
		return
	}
	if err := c.store.Set([]byte(metKey+id), append(now[:], disk[:]...)); err != nil {
		c.log.Error("cannot keep a voter's disk", "voter", id, "error", err)
	}
}

// stands answers another voter that introduces itself.
func (c *Coordinator) stands(body []byte) ([]byte, error) {
	i, err := decodeIntroduction(body)
	if err != nil {
		return nil, err
	}
	if i.votes {
		c.meet(i.id, i.disk)
	}
	if i.adds && c.raft != nil {
		c.layer.admit()
	}
	if l := c.leads(); l != nil {
		l.voterKnows(i.id, i.level)
	}
	now := c.fsm.current()
	s := standing{generation: now, disk: c.disk, met: c.met(i.id), young: c.isYoung()}
	if c.founder() && now.IsZero() {
		// An index of 1 means that the only entry is the list of voters.
		s.founds, s.blank = c.store == nil || !c.hasState() || c.companion(i), c.raft.LastIndex() == 1
	}
	return s.encode(), nil
}

// companion reports whether the voter, with this disk, was there when this one founded the cluster.
func (c *Coordinator) companion(i introduction) bool {
	if c.store == nil {
		return false
	}
	b, err := c.store.Get([]byte(companionKey + i.id))
	return err == nil && !i.disk.IsZero() && string(b) == string(i.disk[:])
}

// founder reports whether this is one of the first voters.
func (c *Coordinator) founder() bool { return c.raft != nil && !c.opts.Voter }

func (c *Coordinator) hasState() bool { return c.raft != nil && c.raft.LastIndex() > 0 }

// listed returns the entry of a voter in this voter's log, or false if there is none.
func (c *Coordinator) listed(id string) (raft.Server, bool) {
	f := c.raft.GetConfiguration()
	if f.Error() != nil {
		return raft.Server{}, false
	}
	list := f.Configuration().Servers
	if i := slices.IndexFunc(list, func(s raft.Server) bool { return string(s.ID) == id }); i >= 0 {
		return list[i], true
	}
	return raft.Server{}, false
}

// meetAgain is how often voters tell each other about their disks.
const meetAgain = 5 * time.Second

// enter gets this voter its vote. After that it keeps telling the others about this voter's disk.
func (c *Coordinator) enter() {
	for c.ctx.Err() == nil && c.fsm.halted() == nil && c.diskFault() == nil {
		pause := c.opts.Timing.Heartbeat / 4
		var err error
		switch s, listed := c.listed(c.opts.ID); {
		case c.opts.old:
			return
		case c.store == nil: // nothing that it promises survives anyway
			pause = c.takePart(s, listed, pause)
		case !c.hasState():
			err = c.begin()
		case listed && s.Suffrage == raft.Nonvoter: // it has the log up to where it lost its vote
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
		c.rest(pause)
	}
}

// takePart does the periodic tasks of a voter. It returns when to call it again: after pause, if
// some voter has not yet heard of this voter's disk, or the leader may lack its feature level.
func (c *Coordinator) takePart(self raft.Server, listed bool, pause time.Duration) time.Duration {
	if c.introduce(listed) && !c.levelIsDue() {
		pause = meetAgain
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
	if err != nil || slices.ContainsFunc(list, func(p Peer) bool { return p.ID == c.opts.ID }) {
		return
	}
	err = fmt.Errorf("%w: its node goes on; for another voter, start one with another ID and an empty directory", ErrRemoved)
	c.removed.Store(&err)
	c.log.Warn("this voter was removed, and does not vote", "id", c.opts.ID, "error", err)
}

// introduce tells all other voters about this voter's disk, and reports whether all have heard it.
func (c *Coordinator) introduce(votes bool) bool {
	list, err := c.configuration()
	for _, p := range list {
		if p.ID != c.opts.ID {
			var s standing
			var failed error
			for _, at := range c.places(transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr}) {
				if s, failed = c.visit(Peer{ID: p.ID, Addr: at.Addr}, votes); failed == nil {
					break
				}
			}
			if failed == nil && votes && s.met.IsZero() && !s.disk.IsZero() {
				failed = fmt.Errorf("voter %q knows of no cluster yet", p.ID)
			}
			if s.young && s.generation == c.fsm.current() && !c.isYoung() {
				failed = errors.Join(failed, c.keepYoung(s.generation))
			}
			err = errors.Join(err, failed)
		}
	}
	return err == nil
}

// visit introduces this voter to another coordinator. It returns ErrProtocol if that runs an older
// release, which does not know the request.
func (c *Coordinator) visit(p Peer, votes bool) (standing, error) {
	return c.tell(p, introduction{id: c.opts.ID, disk: c.disk, votes: votes, level: c.opts.level})
}

func (c *Coordinator) tell(p Peer, me introduction) (s standing, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.patience())
	defer cancel()
	l, err := c.link(ctx, transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr})
	if err != nil {
		return s, err
	}
	rep, _ := l.ask(ctx, request{kind: askMeet}, me.encode())
	switch {
	case rep.err != nil:
		return s, rep.err
	case rep.code != codeOK: // an older release: it does not lead, or does not know the request
		return s, fmt.Errorf("%w: voter %q is of an older release", ErrProtocol, p.ID)
	}
	return decodeStanding(rep.body)
}

// begin finds out what an empty directory means, and acts on it.
func (c *Coordinator) begin() error {
	// These go by ID, because one voter may answer at two addresses.
	fresh, blank, belongs := map[string]cluster.ID{}, map[string]bool{}, false
	if c.founder() {
		fresh[c.opts.ID] = c.disk
	}
	for _, p := range c.known() {
		if p.ID == c.opts.ID {
			continue
		}
		s, err := c.visit(p, false)
		switch {
		case errors.Is(err, ErrProtocol):
			belongs = true // an older release founds a cluster as soon as it starts
		case err != nil:
		case !s.met.IsZero() && s.met != c.disk:
			return stateLost(c.opts.ID)
		case (s.founds || s.blank) && !slices.ContainsFunc(c.opts.Peers, func(q Peer) bool { return q.ID == p.ID }):
			// It was found at a seed, so it says nothing about the majority of the first voters.
		case s.founds || s.blank:
			if s.blank {
				blank[p.ID] = true
			}
			if s.founds {
				fresh[p.ID] = s.disk
			}
		default:
			belongs = belongs || !s.generation.IsZero()
		}
	}
	half := len(c.opts.Peers) / 2
	switch {
	case belongs:
		return c.askIn()
	case c.founder() && len(blank) == 0 && len(fresh) > half && len(fresh) < len(c.opts.Peers) && c.othersCome():
		return errors.New("waiting a moment for the rest of the first voters")
	case c.founder() && max(len(fresh), len(blank)) > half:
		if err := c.checkName(); err != nil {
			return err
		}
		for id, disk := range fresh {
			if err := c.store.Set([]byte(companionKey+id), disk[:]); err != nil {
				return fmt.Errorf("note with whom it founds: %w", err)
			}
		}
		err := wait(c.ctx, c, func() raft.Future { return c.raft.BootstrapCluster(bootstrap(c.opts.Peers)) })
		if err == nil || errors.Is(err, raft.ErrCantBootstrap) {
			c.layer.admit()
			return nil
		}
		return fmt.Errorf("found the cluster: %w", err)
	}
	return errors.New("a majority of the first voters has to be up to found a cluster")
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

var errClusterName = fmt.Errorf("%w: no cluster is founded under this ClusterID", cluster.ErrInvalid)

// checkName refuses to found a cluster with a ClusterID that people would confuse with others. A
// cluster that an earlier release founded keeps its name.
func (c *Coordinator) checkName() error {
	t, ok := c.opts.Transport.(transport.Clustered)
	if !ok {
		return nil
	}
	if err := names.Check(t.ClusterID()); err != nil {
		return fmt.Errorf("%w: %w", errClusterName, err)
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
	me := introduction{id: c.opts.ID, disk: c.disk, votes: c.hasState(), level: c.opts.level}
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
	if old := c.met(i.id); !old.IsZero() && old != i.disk {
		return stateLost(i.id)
	}
	id := raft.ServerID(i.id)
	s, listed := c.listed(i.id)
	var call func() raft.Future
	switch {
	// A companion never voted.
	case listed && s.Suffrage == raft.Voter && c.met(i.id).IsZero() && !c.companion(i):
		call = func() raft.Future { return c.raft.DemoteVoter(id, 0, c.patience()) }
	case listed && s.Suffrage != raft.Voter && i.votes:
		call = func() raft.Future { return c.raft.AddVoter(id, s.Address, 0, c.patience()) }
	// The voter already votes with this disk, has yet to get the log, or waits for AddVoter. But
	// only the current leader can say so.
	default:
		call = func() raft.Future { return c.raft.Barrier(c.patience()) }
	}
	if err := wait(ctx, c, call); err != nil {
		return err
	}
	if listed {
		c.meet(i.id, i.disk)
	}
	return nil
}

// invite makes a future voter listen to Raft before it counts for the majority. If the leader had
// to wait for a voter that does not answer, it would not stay leader for long.
func (c *Coordinator) invite(ctx context.Context, p Peer) error {
	s, err := c.visit(p, true)
	if err != nil {
		// Either it runs an older release, which always listens, or it is not there. The latter
		// shows when it is dialled.
		return nil
	}
	if old := c.met(p.ID); !old.IsZero() && !s.disk.IsZero() && s.disk != old {
		return stateLost(p.ID)
	}
	// It is a known voter at a new address. If it has no state, it comes in by letIn.
	if _, listed := c.listed(p.ID); listed {
		return nil
	}
	if err := wait(ctx, c, func() raft.Future { return c.raft.Barrier(c.patience()) }); err != nil {
		return err
	}
	_, err = c.tell(p, introduction{id: c.opts.ID, disk: c.disk, votes: true, level: c.opts.level, adds: true})
	return err
}
