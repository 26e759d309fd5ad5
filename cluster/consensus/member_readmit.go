package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/feature"
)

// With Options.Readmit, an empty disk comes in by three entries of the log. The first removes the
// node's old server ID, the second adds the new one without a vote, and the third gives it the
// vote. The new voter asks until it has its vote, and the leader goes by the log alone. So either
// of them may die at any point.

// wish is what a voter wants of the leader.
type wish byte

const (
	wishNothing  wish = iota // it only asks which server ID its node has
	wishServerID             // it belongs to no cluster yet
	wishVote                 // it has the log up to the entry that added its server ID
)

// claim is the body of AskServerID.
type claim struct {
	Peer
	disk cluster.ID
	wish wish
}

func (m claim) encode() []byte {
	return append(append(appendText(appendText(nil, m.ID), m.Addr), m.disk[:]...), byte(m.wish))
}

func decodeClaim(b []byte) (m claim, err error) {
	r := &codec.Decoder{B: b}
	m.ID, m.Addr = r.TextUpTo(cluster.MaxNodeID), r.TextUpTo(cluster.MaxAddr)
	m.disk = r.ID()
	if m.wish = wish(r.U8()); m.wish > wishVote || m.disk.IsZero() {
		return m, fmt.Errorf("%w: a claim of kind %d for disk %s", ErrProtocol, m.wish, m.disk)
	}
	return m, wire.End(r)
}

// assignment is the answer to AskServerID.
type assignment struct {
	generation cluster.ID
	server     serverid.ID // of the node that asked; "" if it has none
}

func (s assignment) encode() []byte { return appendText(s.generation[:], string(s.server)) }

func decodeAssignment(b []byte) (s assignment, err error) {
	r := &codec.Decoder{B: b}
	s.generation = r.ID()
	s.server = serverid.ID(r.TextUpTo(serverid.MaxLen))
	return s, wire.End(r)
}

// readmits reports whether Options.Readmit applies to this voter.
func (c *Coordinator) readmits() bool {
	return c.opts.Readmit && c.store != nil && lists(c.opts.Peers, c.opts.ID)
}

// requestAdmission asks the leader of an existing cluster to admit this empty disk. again means
// that its node is known to have taken part before.
func (c *Coordinator) requestAdmission(again bool) error {
	err := c.claim(wishServerID)
	if !errors.Is(err, cluster.ErrFeatureLevel) {
		return err
	}
	if c.opts.StandBy && !c.hasState() && c.level() >= feature.Floor {
		c.notice(membership.Admitted, nil)
		c.noteUnlisted()
		return nil
	}
	// The leader gives no server IDs. A voter that starts for the first time needs none.
	if !again && !c.idNamesDisk() {
		if err := c.requestJoin(); !errors.Is(err, ErrStateLost) {
			return err
		}
	}
	c.notice(membership.NotAdmitted,
		fmt.Errorf("%w: voter %q is not admitted yet: %w", ErrStateLost, c.opts.ID, err))
	c.sleep(c.opts.Timing.Heartbeat)
	return nil
}

// earnVote takes the next step of a voter that has a server ID of its own and no vote.
func (c *Coordinator) earnVote(listed bool) error {
	c.introduce(false)
	switch {
	case c.fsm.current().IsZero():
		return c.claim(wishServerID)
	case listed:
		return c.claim(wishVote)
	}
	return c.claim(wishNothing)
}

// claim tells the leader what this voter wants, and acts on the answer.
func (c *Coordinator) claim(w wish) error {
	ctx, cancel := context.WithTimeout(c.ctx, 2*c.stepTimeout())
	defer cancel()
	m := claim{Peer{c.opts.ID, c.opts.Transport.Addr()}, c.disk(), w}
	for _, p := range c.opts.Peers {
		if p.ID == m.ID {
			m.Peer = p
		}
	}
	b, err := c.ask(ctx, wire.AskServerID, m.encode(), func(*leadership) ([]byte, error) {
		return assignment{c.fsm.current(), c.serverID()}.encode(), nil
	})
	if !errors.Is(err, cluster.ErrUnavailable) && !errors.Is(err, cluster.ErrInvalid) {
		c.led.Store(true)
	}
	if err != nil {
		return err
	}
	s, err := decodeAssignment(b)
	switch {
	case err != nil:
		return err
	case s.server == serverid.WithDisk(m.ID, m.disk) && s.generation != c.storedID(serverIDKey) &&
		(!c.idNamesDisk() || c.fsm.current().IsZero()):
		c.notice(membership.Admitted, nil)
		c.notice(membership.Listed, nil) // it may have stood by so far
		return c.takeServerID(s.generation)
	case s.server == c.serverID() || w == wishServerID:
	case s.server == "":
		c.noteUnlisted()
	case c.opts.comesBack() && bytes.Equal(originOf(s.server.Disk()), originOf(m.disk)):
		return c.notePutBack(s.generation, c.serverID())
	default:
		c.notice(membership.OtherDiskListed,
			fmt.Errorf("%w: another disk has taken its place", ErrRemoved))
	}
	return nil
}

// assignServerID is the leader's side of claim.
func (l *leadership) assignServerID(ctx context.Context, body []byte) ([]byte, error) {
	c := l.c
	m, err := decodeClaim(body)
	if err != nil {
		return nil, err
	}
	server := serverid.WithDisk(m.ID, m.disk)
	s, _ := c.listed(m.ID)
	isNew := m.wish == wishServerID && s.ID != server
	if isNew {
		if err := c.Refusal(); err != nil { // a further voter could tip the balance by chance
			return nil, err
		}
		if err := l.permitServerID(m); err != nil {
			return nil, err
		}
		if err := c.checkClaim(ctx, m); err != nil {
			return nil, err
		}
	}
	err = c.changing(ctx, func() error {
		switch now, _ := c.listed(m.ID); {
		case now != s:
			return unavailable(errors.New("the voters have changed meanwhile"))
		case isNew:
			return c.replace(ctx, s.ID, m)
		case m.wish == wishVote && s.ID == server && !s.Votes:
			return c.raft().AddVoter(ctx, server, s.Address)
		}
		return nil
	})
	s, _ = c.listed(m.ID)
	return assignment{c.fsm.current(), s.ID}.encode(), err
}

// permitServerID returns ErrFeatureLevel if this cluster gives the node no server ID.
func (l *leadership) permitServerID(m claim) error {
	c := l.c
	_, listed := c.listed(m.ID)
	switch {
	case m.ID == c.opts.ID:
		return fmt.Errorf("%w: voter %q runs, and leads", cluster.ErrAlive, m.ID)
	case !c.opts.Readmit || !listed && !lists(c.opts.Peers, m.ID):
		return fmt.Errorf("%w: the leader, %q, needs Options.Readmit, and %q in its Peers",
			cluster.ErrFeatureLevel, c.opts.ID, m.ID)
	}
	return nil
}

// checkClaim makes sure that the disk is there, and that the one that it replaces is not. A request
// that arrives late, or a second process under one ID, must not remove a voter that works.
func (c *Coordinator) checkClaim(ctx context.Context, m claim) error {
	look := func(p Peer, timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		s, err := c.probe(ctx, p, false)
		if err != nil {
			return fmt.Errorf("%w: the leader cannot reach voter %q at %s: %w",
				cluster.ErrRefused, p.ID, p.Addr, err)
		}
		if s.disk != m.disk {
			return fmt.Errorf("%w: voter %q runs at %s with another disk",
				cluster.ErrAlive, p.ID, p.Addr)
		}
		return nil
	}
	if s, listed := c.listed(m.ID); listed && s.Address.Peer().Addr != m.Addr {
		err := look(Peer{m.ID, s.Address.Peer().Addr}, c.stretch(c.opts.Timing.Heartbeat))
		if errors.Is(err, cluster.ErrAlive) {
			return err
		}
	}
	return look(m.Peer, c.stepTimeout())
}

// replace removes a node's old server ID, if it has one, and adds the new one without a vote.
func (c *Coordinator) replace(ctx context.Context, old serverid.ID, m claim) error {
	if old != "" {
		if err := c.removeServer(ctx, old); err != nil {
			return err
		}
	}
	server := serverid.WithDisk(m.ID, m.disk)
	err := c.raft().AddNonvoter(ctx, server, server.At(m.Addr))
	if err == nil {
		c.log.Info("a voter with a new disk is admitted, and votes once it has the log",
			"voter", m.ID)
	}
	return err
}
