package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/yield"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// logFrame is how many bytes of the log one frame carries at most, unless a single entry is larger.
const logFrame = 256 << 10

// commitPause is how long after the last record of a burst the primary reports to a replica that
// the record is committed, if it sends nothing else before. The commit point travels with the log,
// so only a watch on the replica waits for this report.
const commitPause = 5 * time.Millisecond

// session is the primary's end of a replica's link.
type session struct {
	n       *Node
	reign   *insync.Term
	stream  transport.Stream
	member  cluster.MemberID
	stamp   wire.Stamp // of the messages that this end sends
	peerInc cluster.Incarnation
	ctx     context.Context // of this link; set before the session is entered
	cancel  context.CancelCauseFunc
	done    chan struct{}

	offers chan *wire.Offer
	probe  atomic.Uint64 // last probe that was received and not answered; 0: none
	wake   chan struct{}
	inStep atomic.Bool // the replica has reported that it caught up; stays true until the link ends

	told   cluster.LSN   // commit point that was last sent; used only by the goroutine that sends
	level  uint32        // the view's feature level as last seen; likewise
	sent   atomic.Uint64 // LSN up to which log was sent
	acked  atomic.Uint64
	knows  atomic.Uint64 // see ack.View
	large  atomic.Uint64 // LSN of the last entry that was larger than logFrame
	ackAt  atomic.Int64  // time of the last acknowledgement, Unix ns
	pinned atomic.Uint64
	paced  atomic.Int64 // bytes that wait for the rate limit
	round  atomic.Pointer[round]
	index  atomic.Pointer[replicaIndex] // nil before the first report
	prompt atomic.Bool                  // send a heartbeat now: the replica then reports on its index
}

var (
	errSuperseded = errors.New("a newer link of the same replica")
	errReignOver  = errors.New("the reign is over")
)

// serveReplica handles a replication link.
func (n *Node) serveReplica(stream transport.Stream) {
	ctx, cancel := n.cfg.WithTimeout(n.tasks.Context(), n.cfg.ConnectTimeout)
	f, err := stream.Recv(ctx)
	cancel()
	if err != nil {
		return
	}
	d := codec.Decoder{B: f.Head}
	kind := wire.Kind(d.U8())
	if kind == wire.KindHello {
		n.answerHello(&d, stream)
		return
	}
	if kind != wire.KindOffer {
		n.log.Warn("a peer did not begin with an offer", "peer", stream.Peer().ID)
		return
	}
	o, err := wire.DecodeOffer(&d)
	if err != nil {
		n.log.Warn("a peer sent a malformed offer", "peer", stream.Peer().ID, "error", err)
		return
	}
	n.waitToLead(o)
	s, ref := n.admit(stream, o)
	if ref != nil {
		ref.Stamp = wire.Stamp{Group: o.Group, Epoch: o.Epoch, From: n.inc, To: o.Stamp.From,
			Attempt: o.Attempt}
		n.send(stream, ref.Encode())
		return
	}
	s.run(n.tasks.Context(), o)
}

// send sends a message without a body, and lets the peer read it before the stream is closed.
func (n *Node) send(stream transport.Stream, head []byte) {
	ctx, cancel := n.cfg.WithTimeout(n.tasks.Context(), n.cfg.ConnectTimeout)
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
func (n *Node) waitToLead(o *wire.Offer) {
	ctx, cancel := n.cfg.WithTimeout(n.tasks.Context(), min(n.cfg.Lease(), n.cfg.LinkTimeout)/2)
	defer cancel()
	_ = n.state.Wait(ctx, func(s *state.Snapshot) bool {
		m := s.Machine
		return m.Group != o.Group || m.Epoch > o.Epoch ||
			m.Epoch == o.Epoch && m.State != replica.Fenced && s.Seal.Transition.IsZero()
	})
}

// admit checks an offer. It returns a session for the replica, or the reason for a refusal.
func (n *Node) admit(stream transport.Stream, o *wire.Offer) (*session, *wire.Refusal) {
	st := n.state.Load()
	r := st.Term
	// A draining primary waits for its replicas. After a failover, some may only now get in touch.
	if st.Machine.State != replica.Primary && st.Machine.State != replica.Draining || r == nil {
		return nil, &wire.Refusal{Code: wire.RefuseNotPrimary,
			Text: fmt.Sprintf("node %q is %v", n.cfg.ID, st.Machine.State)}
	}
	if o.Group != r.Group || o.Epoch != r.Epoch {
		return nil, &wire.Refusal{Code: wire.RefuseEpoch,
			Text: fmt.Sprintf("this is epoch %d of group %v, the offer is for epoch %d of %v",
				r.Epoch, r.Group, o.Epoch, o.Group)}
	}
	g, ok := n.coord.View().Groups[r.Group]
	m, listed := g.Member(o.Member.Node)
	if !ok || !listed || m.MemberID != o.Member || o.Member.Node != stream.Peer().ID {
		return nil, &wire.Refusal{Code: wire.RefuseNotMember,
			Text: fmt.Sprintf("node %q with store %v is no member of group %v",
				o.Member.Node, o.Member.Store, r.Group)}
	}
	s := &session{n: n, reign: r, stream: stream, member: o.Member, peerInc: o.Stamp.From,
		done: make(chan struct{}), offers: make(chan *wire.Offer, 1), wake: make(chan struct{}, 1)}
	s.stamp = wire.Stamp{Group: r.Group, Epoch: r.Epoch, From: n.inc, To: o.Stamp.From,
		Attempt: o.Attempt}
	s.ackAt.Store(n.now().UnixNano())
	return s, nil
}

func (s *session) run(parent context.Context, first *wire.Offer) {
	ctx, cancel := context.WithCancelCause(parent)
	s.ctx, s.cancel = ctx, cancel
	defer close(s.done)
	defer cancel(nil)
	if !s.n.sessions.enter(s) {
		return
	}
	defer s.n.sessions.leave(s)
	s.offers <- first
	stop := context.AfterFunc(ctx, func() { s.stream.Close() })
	defer stop()
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.read(gctx) })
	g.Go(func() error { return s.serve(gctx) })
	err := g.Wait()
	s.n.proposals.gone(s.reign, s.member)
	s.n.log.Debug("the link of a replica ended", "replica", s.member.Node,
		"attempt", s.stamp.Attempt, "error", errors.Join(err, context.Cause(ctx)))
}

// read handles what the replica sends: offers, acknowledgements, probes and reports on its index.
func (s *session) read(ctx context.Context) error {
	for {
		f, err := s.stream.Recv(ctx)
		if err != nil {
			return fmt.Errorf("link of replica %q: %w", s.member.Node, err)
		}
		if len(f.Head) == 0 {
			return fmt.Errorf("%w: empty head", codec.ErrMalformed)
		}
		d := codec.Decoder{B: f.Head}
		switch kind := wire.Kind(d.U8()); kind {
		case wire.KindOffer:
			o, err := wire.DecodeOffer(&d)
			if err != nil {
				return err
			}
			if o.Attempt != s.stamp.Attempt || o.Stamp.From != s.peerInc || o.Member != s.member {
				s.n.counters.staleMessages.Add(1)
				continue
			}
			select {
			case s.offers <- o:
			case <-ctx.Done():
				return ctx.Err()
			}
		case wire.KindAck, wire.KindProbe:
			m, err := wire.DecodeAck(&d)
			if err != nil {
				return err
			}
			s.heardAck(m)
		case wire.KindIndex:
			m, err := wire.DecodeIndexReport(&d)
			if err != nil {
				return err
			}
			s.heardIndex(m)
		default:
			return fmt.Errorf("%w: kind %d from a replica", codec.ErrMalformed, kind)
		}
		f.Release()
	}
}

// mine reports whether a message of the replica belongs to this link.
func (s *session) mine(m wire.Stamp) bool {
	return m.Attempt == s.stamp.Attempt && m.Epoch == s.stamp.Epoch && m.Group == s.stamp.Group &&
		m.To == s.n.inc && m.From == s.peerInc
}

// heardAck handles an acknowledgement, unless it is of another attempt, epoch or incarnation.
func (s *session) heardAck(m wire.Ack) {
	n := s.n
	if !s.mine(m.Stamp) {
		n.counters.staleMessages.Add(1)
		return
	}
	now := n.now()
	if m.View != 0 {
		s.knows.Store(m.View)
	} else if m.Probe == 0 && s.inStep.Load() && uint64(m.LSN) == s.acked.Load() &&
		s.receives(m.LSN) {
		s.reign.Lives(s.member, now)
	}
	s.acked.Store(max(s.acked.Load(), uint64(m.LSN)))
	s.ackAt.Store(now.UnixNano())
	if m.InStep && !s.inStep.Swap(true) {
		s.reign.Unthrottle(s)
		n.proposals.inStep(s.reign, s.member)
	} else if m.InStep && !s.reign.Admits(s.member) && n.ring.Distance(m.LSN) <= logFrame {
		// The member was removed from the set while this link was silent, and is back on the same
		// link. So no new link will report that it has caught up.
		n.proposals.inStep(s.reign, s.member)
	}
	s.reign.Ack(s.member, m.LSN, now)
	n.proposals.acked(s.member)
	if m.Probe != 0 {
		s.probe.Store(m.Probe)
		s.kick()
	}
}

// kick makes the session look for a probe to answer.
func (s *session) kick() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// receives reports whether a repeated acknowledgement of lsn means that part of the next record has
// arrived at the replica. Below feature level 1 the replica may be of the first release. That
// release also repeats acknowledgements when readers ask for probes. So below level 1 a repeated
// one counts only while a large frame is under way.
func (s *session) receives(lsn cluster.LSN) bool {
	return s.large.Load() > uint64(lsn) || s.n.coord.View().Level > 0
}

// serve answers offers, and sends the log once nothing is left to be streamed.
func (s *session) serve(ctx context.Context) error {
	defer s.pinned.Store(0)
	defer s.reign.Unthrottle(s)
	beat := time.NewTicker(s.n.cfg.LinkTimeout / 4)
	defer beat.Stop()
	for {
		select {
		case o := <-s.offers:
			s.checkOffer(o)
			a := s.n.decide(s, o)
			if err := s.send(ctx, a.Encode(), nil); err != nil {
				return err
			}
			if a.Streams == 0 {
				return s.sendLog(ctx, a.LogFrom, beat)
			}
		case <-beat.C:
			if err := s.sendBeat(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *session) send(ctx context.Context, head, body []byte) error {
	return s.stream.Send(ctx, transport.Frame{Head: head, Body: body})
}

// sendLog sends the log after the LSN from, as it grows, until the link ends.
func (s *session) sendLog(ctx context.Context, from cluster.LSN, beat *time.Ticker) error {
	n := s.n
	s.sent.Store(uint64(from))
	reader := &replog.Reader{Wake: s.wake}
	defer n.ring.Forget(reader)
	if err := s.sendBeat(ctx); err != nil { // the replica learns at once how far the log goes
		return err
	}
	pause := commitPause
	tell := time.NewTimer(pause)
	defer tell.Stop()
	others := yield.Turn{Starved: n.cfg.Starved}
	var chase chase
	began, total := time.Now(), int64(0)
	s.slowWriters()
	for {
		// Yield first, so that writers that are about to append share this frame. A frame for all
		// of them costs the two nodes little more than a frame for one.
		others.Give()
		body, last, err := n.ring.Read(from, logFrame, reader)
		if errors.Is(err, replog.ErrBehind) {
			n.log.Info("a replica fell behind the log", "replica", s.member.Node, "lsn", from)
			s.fellBehind(total, time.Since(began))
			if err := s.send(ctx, wire.StampOnly(wire.KindBehind, s.stamp), nil); err != nil {
				return err
			}
			<-ctx.Done() // the replica comes back with a new attempt
			return ctx.Err()
		}
		if body != nil {
			if !s.inStep.Load() { // no limit for a replica that writers wait for
				s.paced.Add(int64(len(body)))
				err := n.sendLimit.WaitAlive(ctx, len(body), n.cfg.LinkTimeout/4,
					func() error { return s.sendBeat(ctx) })
				s.paced.Add(-int64(len(body)))
				if err != nil {
					return err
				}
			}
			m := s.beat()
			m.Behind = n.ring.Distance(last)
			if len(body) > logFrame {
				s.large.Store(uint64(last))
			}
			if err := s.send(ctx, m.Encode(wire.KindLog), body); err != nil {
				return err
			}
			if !s.inStep.Load() {
				rate := chase.advance(int64(len(body)), last, m.End, m.Behind, time.Now())
				if rate > 0 {
					s.reign.Throttle(s, rate)
					if s.inStep.Load() { // just now: nothing else would lift the limit
						s.reign.Unthrottle(s)
					}
				}
			}
			from = last
			total += int64(len(body))
			s.sent.Store(uint64(from))
			s.pin(from)
			// In a starved process each wake-up may hold the session up for the next record.
			pause = max(commitPause, 2*n.cfg.Delays().Own)
			tell.Reset(pause)
			continue
		}
		select {
		case <-s.wake:
			if s.probe.Load() == 0 && !s.prompt.CompareAndSwap(true, false) {
				continue
			}
		case <-tell.C: // no record has followed that would carry the commit point
			committed := s.reign.Committed()
			if committed < from {
				pause = min(2*pause, n.cfg.LinkTimeout/4)
				tell.Reset(pause)
			}
			if committed <= s.told {
				continue
			}
		case <-beat.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := s.sendBeat(ctx); err != nil {
			return err
		}
	}
}

// beat returns what the primary reports to the replica. A probe is answered only if the lease is
// valid after the probe was received. Otherwise it is dropped, and the replica sends another. While
// it is unknown whether slots are released, another group may write to them. So the answer waits
// until that is known.
func (s *session) beat() wire.Beat {
	p := s.probe.Load() // first: a probe that arrives after the look at the slots is too new for it
	if p != 0 && s.n.state.Held.Any() {
		p = 0
	}
	s.probe.CompareAndSwap(p, 0)
	_, end := s.n.ring.Bounds()
	if p != 0 && !s.n.lease.Valid() {
		p = 0
	}
	s.told = s.reign.Committed()
	m := wire.Beat{Stamp: s.stamp, End: end, Commit: s.told, Behind: s.paced.Load(),
		Echo: p, View: s.view()}
	_, m.KeepIndex = asksForIndex(s.n)
	s.n.link.LastCommit.Note(&m)
	return m
}

// view returns the number of the view by which this node serves. It returns 0 while a replica may
// be of the first release, which would not understand the number.
func (s *session) view() uint64 {
	if s.level == 0 { // it never goes down, so there is no need to look again
		s.level = s.n.coord.View().Level
	}
	if s.level == 0 {
		return 0
	}
	return max(s.n.state.Routes.Load().Version, s.n.state.Held.SettledBy())
}

func (s *session) sendBeat(ctx context.Context) error {
	m := s.beat()
	return s.send(ctx, m.Encode(wire.KindBeat), nil)
}

// pin keeps tombstones above an LSN from being purged.
func (s *session) pin(lsn cluster.LSN) { s.pinned.Store(uint64(max(lsn, 1))) }

// position returns what the replica is known to hold, for Status.
func (s *session) position() (lsn cluster.LSN, bytes int64, since time.Time) {
	lsn = cluster.LSN(s.acked.Load())
	return lsn, s.n.ring.Distance(lsn), time.Unix(0, s.ackAt.Load())
}
