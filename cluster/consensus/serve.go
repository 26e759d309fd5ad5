package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// maxServed is how many requests of one peer are handled at a time. Further ones wait in the
// stream.
const maxServed = 64

// serve answers the requests of one peer.
func (c *Coordinator) serve(s transport.Stream) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	out := make(chan transport.Frame)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { sendAll(ctx, s, out) })
	slots := make(chan struct{}, maxServed)
	for {
		f, err := s.Recv(ctx)
		if err != nil {
			return
		}
		r, err := decodeRequest(f.Head)
		if err != nil {
			c.log.Warn("a peer sent a malformed request", "peer", s.Peer().ID, "error", err)
			return
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		wg.Go(func() {
			defer func() { <-slots }()
			answer := func(code code, body []byte) bool {
				select {
				case out <- transport.Frame{Head: answerHead(r.id, code), Body: body}:
					return true
				case <-ctx.Done():
					return false
				}
			}
			if r.kind == askWatch {
				c.serveWatch(ctx, answer)
				cancel() // the watching coordinator then tries another voter
				return
			}
			answer(c.answer(ctx, r, f.Body))
		})
	}
}

// answer handles a request. Only the leader carries out most of them.
func (c *Coordinator) answer(ctx context.Context, r request, body []byte) (code, []byte) {
	if c.fsm.halted() != nil {
		return codeNotLeader, nil
	}
	if ours := c.generation(); !ours.IsZero() && !r.generation.IsZero() && ours != r.generation {
		err := fmt.Errorf("%w: the request is of generation %s, this voter of %s",
			ErrOtherCluster, r.generation, ours)
		return codeOf(err), []byte(err.Error())
	}
	if c.opts.old && r.kind >= askMeet {
		return codeOf(ErrProtocol), nil
	}
	if r.kind == askLoss {
		if err := c.loss(); errors.Is(err, ErrMajorityLost) {
			return codeOK, []byte(err.Error())
		}
		return codeOK, nil
	}
	if r.kind == askMark {
		return c.answerMark(r.generation, body)
	}
	if r.kind == askMeet {
		b, err := c.stands(body)
		if err != nil {
			return codeOf(err), []byte(err.Error())
		}
		return codeOK, b
	}
	ctx, cancel := context.WithTimeout(ctx, max(r.left, time.Millisecond))
	defer cancel()
	l := c.leads()
	if l == nil {
		return codeNotLeader, c.leaderHint()
	}
	b, err := c.carryOut(ctx, l, r.kind, body)
	switch {
	case errors.Is(err, errNotLeader):
		return codeNotLeader, c.leaderHint()
	case err != nil:
		return codeOf(err), []byte(err.Error())
	}
	return codeOK, b
}

func (c *Coordinator) leaderHint() []byte {
	if c.raft() == nil {
		return nil
	}
	a, id := c.raft().LeaderWithID()
	if nodeOf(id) == c.opts.ID {
		return nil // it does not lead yet, or no longer
	}
	if p := peerAt(a); a != "" {
		return []byte(raftAddress(p.ID, p.Addr))
	}
	if p := c.leader.Load(); p != nil && c.standsBy() { // the caller may know no other voter
		return []byte(raftAddress(p.ID, p.Addr))
	}
	return nil
}

// carryOut carries out the request of another coordinator, as the leader.
func (c *Coordinator) carryOut(ctx context.Context, l *leadership, k kind,
	body []byte) ([]byte, error) {
	switch k {
	case askPropose:
		cmd, err := cluster.DecodeCommand(body)
		if err != nil {
			return nil, err
		}
		v, err := l.propose(ctx, cmd)
		if err != nil {
			return nil, err
		}
		return cluster.EncodeView(v), nil
	case askBeat, askRelease:
		b, err := decodeBeat(body)
		if err != nil {
			return nil, err
		}
		if k == askRelease {
			return nil, l.release(ctx, b)
		}
		g, err := l.beat(ctx, b)
		return encodeGrant(g), err
	case askLease:
		g, err := decodeGroup(body)
		if err != nil {
			return nil, err
		}
		left, err := l.leaseLeft(ctx, g)
		return binary.AppendUvarint(nil, uint64(left)), err
	case askAdd, askRemove, askVoters:
		return c.changeVoters(ctx, k, body)
	case askEnter:
		return nil, c.letIn(ctx, body)
	case askSeat:
		return l.giveSeat(ctx, body)
	case askKnow:
		return nil, l.nodeKnows(body)
	case askAlive:
		g, err := decodeGroup(body)
		return encodeLiveness(l.liveness(g)), err
	}
	return nil, fmt.Errorf("%w: a request of kind %d", ErrProtocol, k)
}

// changeVoters changes or lists the voters in Raft's configuration.
func (c *Coordinator) changeVoters(ctx context.Context, k kind, body []byte) ([]byte, error) {
	if k == askVoters {
		list, err := c.configuration()
		return encodePeers(list), err
	}
	list, err := decodePeers(body)
	if err != nil || len(list) != 1 {
		return nil, errors.Join(fmt.Errorf("%w: %d voters at once", ErrProtocol, len(list)), err)
	}
	p := list[0]
	if k == askAdd {
		return nil, c.addVoter(ctx, p)
	}
	return nil, c.changing(ctx, func() error {
		s, listed := c.listed(p.ID)
		if !listed {
			return nil
		}
		return c.unseat(ctx, s.ID)
	})
}

// addVoter is the leader's side of AddVoter.
func (c *Coordinator) addVoter(ctx context.Context, p Peer) error {
	seat, err := c.invite(ctx, p)
	if err != nil {
		return err
	}
	if err := c.checkCandidate(ctx, p, diskOf(seat)); err != nil {
		return err
	}
	return c.changing(ctx, func() error {
		if s, listed := c.listed(p.ID); listed && s.ID != seat {
			return fmt.Errorf("%w: voter %q has another disk now; call RemoveVoter first",
				cluster.ErrRefused, p.ID)
		}
		return wait(ctx, c, func() raft.Future {
			return c.raft().AddVoter(seat, raftAddress(seat, p.Addr), 0, c.patience())
		})
	})
}

// checkCandidate checks that a new voter is there and belongs to this cluster, before it counts for
// a majority.
func (c *Coordinator) checkCandidate(ctx context.Context, p Peer, disk cluster.ID) error {
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	conn, err := c.layer.dialAt(ctx, p.place(), disk) // this address only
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
func (c *Coordinator) configuration() ([]Peer, error) {
	f := c.raft().GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, unavailable(err)
	}
	var list []Peer
	for _, s := range f.Configuration().Servers {
		list = append(list, Peer{ID: nodeOf(s.ID), Addr: peerAt(s.Address).Addr})
	}
	return list, nil
}

// serveWatch sends each new view for as long as this voter hears from its leader.
func (c *Coordinator) serveWatch(ctx context.Context, answer func(code, []byte) bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()
		t := time.NewTicker(c.patience())
		defer t.Stop()
		for c.inTouch() {
			select {
			case <-t.C:
			case <-ctx.Done():
				return
			}
		}
	})
	defer wg.Wait()
	defer cancel()
	for v := range c.views.Watch(ctx) {
		if !answer(codeOK, encodeSnapshot(c.generation(), v)) {
			return
		}
	}
}

// inTouch reports whether this voter leads or has heard from its leader recently, and can write
// down what it hears.
func (c *Coordinator) inTouch() bool {
	if c.raft() == nil || c.fsm.halted() != nil || c.diskFault() != nil || c.stalls() {
		return false
	}
	return c.leading.Load() != nil || c.raft().State() == raft.Leader ||
		time.Since(c.raft().LastContact()) < c.patience() || c.inbox.answeredWithin(c.patience())
}
