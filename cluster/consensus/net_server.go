package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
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
	wg.Go(func() { wire.SendAll(ctx, s, out) })
	slots := make(chan struct{}, maxServed)
	for {
		f, err := s.Recv(ctx)
		if err != nil {
			return
		}
		c.noteRequest(s.Peer().ID)
		r, err := wire.DecodeRequest(f.Head)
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
			answer := func(code wire.Code, body []byte) bool {
				select {
				case out <- transport.Frame{Head: wire.AnswerHead(r.ID, code), Body: body}:
					return true
				case <-ctx.Done():
					return false
				}
			}
			if r.Kind == wire.AskWatch {
				c.serveWatch(ctx, r, answer)
				cancel() // the watching coordinator then tries another voter
				return
			}
			answer(c.answer(ctx, s.Peer().ID, r, f.Body))
		})
	}
}

// answer handles a request. Only the leader carries out most of them.
func (c *Coordinator) answer(ctx context.Context, from cluster.NodeID, r wire.Request,
	body []byte) (wire.Code, []byte) {
	if c.halted() != nil && r.Kind != wire.AskTime {
		return wire.CodeNotLeader, nil
	}
	if r.Kind == wire.AskClaim && c.seeksRivals() {
		return reply(c.answerClaim(from, body))
	}
	if ours := c.generation(); !ours.IsZero() && !r.Generation.IsZero() && ours != r.Generation {
		err := fmt.Errorf("%w: the request is of generation %s, this voter of %s",
			ErrOtherCluster, r.Generation, ours)
		return wire.CodeOf(err), []byte(err.Error())
	}
	if r.Kind == wire.AskTime {
		return wire.CodeOK, c.time().Answer(string(from), body)
	}
	if r.Kind == wire.AskLoss {
		if err := c.loss(); errors.Is(err, ErrMajorityLost) {
			return wire.CodeOK, []byte(err.Error())
		}
		return wire.CodeOK, nil
	}
	if r.Kind == wire.AskMark {
		return c.answerMark(r.Generation, body)
	}
	if r.Kind == wire.AskTerm {
		if !c.confirmTerm(r.Generation, body) {
			return wire.CodeOf(cluster.ErrUnavailable), nil
		}
		return wire.CodeOK, nil
	}
	if r.Kind == wire.AskTrial {
		return c.answerTrial(body), nil
	}
	if r.Kind == wire.AskProbe {
		return reply(c.answerProbe(body))
	}
	ctx, cancel := context.WithTimeout(ctx, max(r.Timeout, time.Millisecond))
	defer cancel()
	l := c.leads()
	if l == nil {
		return wire.CodeNotLeader, c.leaderHint()
	}
	if err := c.checkCaller(from, r); err != nil {
		return reply(nil, err)
	}
	b, err := c.carryOut(ctx, l, r.Kind, body)
	if errors.Is(err, errNotLeader) {
		return wire.CodeNotLeader, c.leaderHint()
	}
	return reply(b, err)
}

func reply(b []byte, err error) (wire.Code, []byte) {
	if err != nil {
		return wire.CodeOf(err), []byte(err.Error())
	}
	return wire.CodeOK, b
}

func (c *Coordinator) leaderHint() []byte {
	if c.raft() == nil {
		return nil
	}
	a, id := c.raft().Leader()
	if id.Node() == c.opts.ID {
		return nil // it does not lead yet, or no longer
	}
	if a != "" {
		p := a.Peer()
		return []byte(serverid.ID(p.ID).At(p.Addr))
	}
	if p := c.leader.Load(); p != nil && c.standsBy() { // the caller may know no other voter
		return []byte(serverid.ID(p.ID).At(p.Addr))
	}
	return nil
}

// carryOut carries out the request of another coordinator, as the leader.
func (c *Coordinator) carryOut(ctx context.Context, l *leadership, k wire.Kind,
	body []byte) ([]byte, error) {
	switch k {
	case wire.AskPropose:
		cmd, err := cluster.DecodeCommand(body)
		if err != nil {
			return nil, err
		}
		v, err := l.propose(ctx, cmd)
		if err != nil {
			return nil, err
		}
		return cluster.EncodeView(v), nil
	case wire.AskBeat, wire.AskRelease:
		b, err := decodeBeat(body)
		if err != nil {
			return nil, err
		}
		if k == wire.AskRelease {
			return nil, l.release(ctx, b)
		}
		g, err := l.beat(ctx, b)
		return encodeGrant(g), err
	case wire.AskLease:
		g, err := decodeGroup(body)
		if err != nil {
			return nil, err
		}
		left, err := l.leaseLeft(ctx, g)
		return binary.AppendUvarint(nil, uint64(left)), err
	case wire.AskAdd, wire.AskRemove, wire.AskVoters:
		return c.changeVoters(ctx, k, body)
	case wire.AskJoin:
		return nil, c.serveJoin(ctx, body)
	case wire.AskServerID:
		return l.assignServerID(ctx, body)
	case wire.AskLevel:
		return nil, l.nodeKnows(body)
	case wire.AskAlive:
		g, err := decodeGroup(body)
		return encodeLiveness(l.liveness(g)), err
	}
	return nil, fmt.Errorf("%w: a request of kind %d", ErrProtocol, k)
}

// serveWatch sends each new view for as long as this voter hears from its leader.
func (c *Coordinator) serveWatch(ctx context.Context, r wire.Request,
	answer func(wire.Code, []byte) bool) {
	// A newcomer stays with the cluster whose view it gets first.
	if err := c.Refusal(); err != nil && r.Generation.IsZero() {
		answer(reply(nil, err))
		c.sleep(askPause) // the stream ends with this call, and the answer may still be on its way
		return
	}
	// One view shows the caller that its cluster is still there, and only lacks a leader.
	if ours := c.generation(); !ours.IsZero() && r.Generation == ours && !c.inTouch() &&
		c.hasState() {
		answer(wire.CodeOK, encodeSnapshot(ours, c.views.View()))
		c.sleep(askPause)
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()
		t := time.NewTicker(c.stepTimeout())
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
		if !answer(wire.CodeOK, encodeSnapshot(c.generation(), v)) {
			return
		}
	}
}

// inTouch reports whether this voter leads or has heard from its leader recently, and can write
// down what it hears.
func (c *Coordinator) inTouch() bool {
	if c.raft() == nil || c.stopped() || c.stalls() || c.hasYielded() {
		return false
	}
	return c.leading.Load() != nil || c.raft().IsLeader() ||
		c.raft().HeardWithin(c.stepTimeout())
}
