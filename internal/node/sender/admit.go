package sender

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// answerHello tells a node that has not proposed anything yet whether its offer would be accepted.
func (snd *Sender) answerHello(d *codec.Decoder, stream transport.Stream) {
	st := wire.ReadStamp(d)
	if d.End() != nil {
		return
	}
	s := snd.state.Load()
	back := wire.Stamp{Group: st.Group, Epoch: s.Machine.Epoch, From: snd.inc, To: st.From,
		Attempt: st.Attempt}
	if s.Machine.State != replica.Primary || s.Machine.Group != st.Group {
		snd.send(stream, (&wire.Refusal{Stamp: back, Code: wire.RefuseNotPrimary,
			Text: fmt.Sprintf("node %q is %v", snd.cfg.ID, s.Machine.State)}).Encode())
		return
	}
	snd.send(stream, wire.StampOnly(wire.KindWelcome, back))
}

// ServeReplica handles a replication link.
func (snd *Sender) ServeReplica(stream transport.Stream) {
	ctx, cancel := snd.cfg.WithTimeout(snd.tasks.Context(), snd.cfg.ConnectTimeout)
	f, err := stream.Recv(ctx)
	cancel()
	if err != nil {
		return
	}
	d := codec.Decoder{B: f.Head}
	kind := wire.Kind(d.U8())
	if kind == wire.KindHello {
		snd.answerHello(&d, stream)
		return
	}
	if kind != wire.KindOffer {
		snd.log.Warn("a peer did not begin with an offer", "peer", stream.Peer().ID)
		return
	}
	o, err := decodeOffer(&d, f.Body)
	if err != nil {
		snd.log.Warn("a peer sent a malformed offer", "peer", stream.Peer().ID, "error", err)
		return
	}
	snd.waitToLead(o)
	s, ref := snd.admit(stream, o)
	if ref != nil {
		ref.Stamp = wire.Stamp{Group: o.Group, Epoch: o.Epoch, From: snd.inc, To: o.Stamp.From,
			Attempt: o.Attempt}
		snd.send(stream, ref.Encode())
		return
	}
	s.run(snd.tasks.Context(), o)
}

// decodeOffer reads an offer from the head of a frame, behind its kind, and from the frame's body.
func decodeOffer(head *codec.Decoder, body []byte) (*wire.Offer, error) {
	o, err := wire.DecodeOffer(head)
	if err != nil {
		return nil, err
	}
	o.Diverged, err = wire.DecodeDivergence(body)
	return o, err
}

// send sends a message without a body, and lets the peer read it before the stream is closed.
func (snd *Sender) send(stream transport.Stream, head []byte) {
	ctx, cancel := snd.cfg.WithTimeout(snd.tasks.Context(), snd.cfg.ConnectTimeout)
	defer cancel()
	if stream.Send(ctx, transport.Frame{Head: head}) != nil {
		return
	}
	if stream.CloseWrite() == nil {
		_, _ = stream.Recv(ctx) // until the peer closes too
	}
}

// waitToLead waits for a moment if this node is about to lead the epoch that an offer is for. The
// node may not have seen the view that names it, or may not have its lease yet. A refused replica
// would come back only after a pause, and writers wait for it.
func (snd *Sender) waitToLead(o *wire.Offer) {
	ctx, cancel := snd.cfg.WithTimeout(snd.tasks.Context(),
		min(snd.cfg.Lease(), snd.cfg.LinkTimeout)/2)
	defer cancel()
	_ = snd.state.Wait(ctx, func(s *state.Snapshot) bool {
		m := s.Machine
		return m.Group != o.Group || m.Epoch > o.Epoch ||
			m.Epoch == o.Epoch && m.State != replica.Fenced && s.Seal.Transition.IsZero()
	})
}

// admit checks an offer. It returns a session for the replica, or the reason for a refusal.
func (snd *Sender) admit(stream transport.Stream, o *wire.Offer) (*Session, *wire.Refusal) {
	st := snd.state.Load()
	r := st.Term
	// A draining primary waits for its replicas. After a failover, some may only now get in touch.
	if st.Machine.State != replica.Primary && st.Machine.State != replica.Draining || r == nil {
		return nil, &wire.Refusal{Code: wire.RefuseNotPrimary,
			Text: fmt.Sprintf("node %q is %v", snd.cfg.ID, st.Machine.State)}
	}
	if o.Group != r.Group || o.Epoch != r.Epoch {
		return nil, &wire.Refusal{Code: wire.RefuseEpoch,
			Text: fmt.Sprintf("this is epoch %d of group %v, the offer is for epoch %d of %v",
				r.Epoch, r.Group, o.Epoch, o.Group)}
	}
	g, ok := snd.coord.View().Groups[r.Group]
	m, listed := g.Member(o.Member.Node)
	if !ok || !listed || m.MemberID != o.Member || o.Member.Node != stream.Peer().ID {
		return nil, &wire.Refusal{Code: wire.RefuseNotMember,
			Text: fmt.Sprintf("node %q with store %v is no member of group %v",
				o.Member.Node, o.Member.Store, r.Group)}
	}
	s := &Session{snd: snd, Term: r, stream: stream, Member: o.Member, peerInc: o.Stamp.From,
		done: make(chan struct{}), offers: make(chan *wire.Offer, 1), wake: make(chan struct{}, 1)}
	s.stamp = wire.Stamp{Group: r.Group, Epoch: r.Epoch, From: snd.inc, To: o.Stamp.From,
		Attempt: o.Attempt}
	s.ackAt.Store(time.Now())
	return s, nil
}
