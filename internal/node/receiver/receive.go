package receiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/transport"
)

// prepare provides the staging store that the answer asks for: the parked one, an empty one, or
// none if the log is applied in place.
func (a *Attempt) prepare(ans *wire.Answer) error {
	if ans.InPlace {
		a.parked.drop()
		return nil
	}
	if len(ans.Marks) > 0 && !slices.Equal(ans.Marks, a.rcv.engine.TimeMarks()) {
		// Without them, the tombstones would be as new again. A faulty disk fails the sync anyway.
		_ = a.rcv.engine.SetTimeMarks(ans.Marks)
	}
	if s := a.parked.staging; s != nil && ans.Keep {
		err := s.Rehistory(ans.History)
		for i := range ans.Plans {
			// The delta of this shard was cut off, and the log is enough by now.
			if shard := cluster.Shard(i); err == nil &&
				ans.Plans[i].Kind == storage.StageLog && !s.Position(shard).Complete {
				err = s.Begin(shard, storage.StageLog, ans.LogFrom, 0, false)
			}
		}
		if err != nil {
			a.parked.drop() // the next attempt must not build on it
			return fmt.Errorf("continue with a staging store: %w", err)
		}
		return nil
	}
	a.parked.drop()
	p := storage.StagePlan{History: ans.History, Bytes: ans.Bytes}
	for i := range p.Kinds {
		p.Kinds[i] = ans.Plans[i].Kind
	}
	return a.stage(ans, p)
}

// receive reads the checkpoint streams of one round, and handles the frames of the link meanwhile.
func (a *Attempt) receive(ctx context.Context, ans *wire.Answer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, gctx := errgroup.WithContext(ctx)
	a.rcv.status.expect(ans)
	defer a.rcv.watchDisk(a.parked.staging)()
	for i := range ans.Streams {
		g.Go(func() error { return a.receiveStream(gctx, ans, i) })
	}
	listening := make(chan error, 1)
	go func() { listening <- a.listen(ctx) }()
	err := g.Wait()
	cancel()
	lerr := <-listening
	if err == nil || errors.Is(err, context.Canceled) {
		if lerr != nil && !errors.Is(lerr, context.Canceled) {
			err = lerr
		}
	}
	return err
}

// listen handles the frames of the link while shards arrive on streams of their own.
func (a *Attempt) listen(ctx context.Context) error {
	for {
		f, err := a.frame(ctx)
		if err != nil {
			return err
		}
		d := codec.Decoder{B: f.Head}
		switch kind := wire.Kind(d.U8()); kind {
		case wire.KindBeat, wire.KindLog:
			if err := a.heardBeat(&d); err != nil {
				return err
			}
		case wire.KindRefuse:
			r, err := wire.DecodeRefusal(&d)
			if err != nil {
				return err
			}
			return r
		default:
			return fmt.Errorf("%w: kind %d while shards are streamed", codec.ErrMalformed, kind)
		}
	}
}

func (a *Attempt) heardBeat(d *codec.Decoder) error {
	m, err := wire.DecodeBeat(d)
	if err != nil {
		return err
	}
	if !a.mine(m.Stamp) {
		a.rcv.Counts.StaleMessages.Add(1)
		return nil
	}
	a.end = max(a.end, m.End)
	a.rcv.link.Beat(m)
	a.Probes.Echo(m.Echo, m.End)
	// The primary has more: its rate limit holds that back, or it is still reading. The sync is not
	// stuck.
	if m.Behind > 0 {
		a.rcv.link.Gained()
	}
	return nil
}

// receiveStream reads one checkpoint stream into the staging store.
func (a *Attempt) receiveStream(ctx context.Context, ans *wire.Answer, index uint8) error {
	rcv := a.rcv
	peer := a.Stream.Peer()
	s, err := rcv.openStream(ctx, peer, rcv.Checkpoints)
	if err != nil {
		return fmt.Errorf("dial primary %q for a checkpoint: %w", peer.ID, err)
	}
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	open := wire.OpenStream{Stamp: a.stamp(), Round: ans.Round, Index: index}
	if err := s.Send(ctx, transport.Frame{Head: open.Encode()}); err != nil {
		return fmt.Errorf("open a checkpoint stream: %w", kverr.Both(transport.ErrBroken, err))
	}
	pulse := newPulse(s, min(rcv.cfg.StallTimeout/4, rcv.cfg.SyncPatience/4, time.Second), nil,
		func(bytes int64, _ bool) {
			if bytes > 0 { // a value is one frame, however large
				rcv.link.Heard(0)
				rcv.status.part(bytes)
			}
		})
	defer pulse.stop()
	src := &frameSource{ctx: ctx, stream: s, pulse: pulse, heard: rcv.link.Heard}
	r := checkpoint.NewReader(src, checkpoint.Limits{Tag: wire.StreamTag(a.number, ans.Round)})
	staging := a.parked.staging
	var shard cluster.Shard
	for {
		sec, err := r.Next()
		if err != nil {
			return fmt.Errorf("checkpoint stream %d: %w", index, err)
		}
		switch sec.Kind {
		case checkpoint.ShardSection:
			h := sec.Shard
			shard = h.Shard
			if err := rcv.cfg.Hooks.At("shard"); err != nil {
				return err
			}
			if want := ans.Plans[shard]; !want.Stream || (h.Resume && !want.Resume) {
				return fmt.Errorf("%w: shard %d was not announced", codec.ErrMalformed, shard)
			}
			kind := storage.StageFull
			if h.Kind == checkpoint.Delta {
				kind = storage.StageDelta
			}
			err = staging.Begin(shard, kind, h.LSN, h.Horizon, h.Resume)
			rcv.status.beginShard(h)
		case checkpoint.BlockSection:
			if err = rcv.cfg.Hooks.At("block"); err == nil {
				err = rcv.env.Limit.WaitAlive(ctx, len(sec.Data), rcv.cfg.StallTimeout/4,
					func() error { rcv.link.Gained(); return nil })
			}
			if err == nil {
				err = staging.Block(shard, sec.Data, sec.Token)
			}
			if err == nil { // what could not be kept is no progress
				rcv.status.received(len(sec.Data), sec.Entries)
				err = staging.count(int64(sec.Entries))
			}
		case checkpoint.ShardEndSection:
			err = staging.End(shard)
		case checkpoint.EndSection:
			return rcv.cfg.Hooks.At("received")
		}
		if err != nil {
			return fmt.Errorf("stage shard %d: %w", shard, err)
		}
	}
}

// frameSource reads the sections of a checkpoint from a stream. Each section is one frame.
type frameSource struct {
	ctx    context.Context
	stream transport.Stream
	pulse  *pulse
	heard  func(int)
	last   transport.Frame
}

var _ checkpoint.SumSource = (*frameSource)(nil)

func (s *frameSource) ReadSection() (head, body []byte, err error) {
	f, err := s.stream.Recv(s.ctx)
	if err != nil {
		return nil, nil, kverr.Both(transport.ErrBroken, err)
	}
	s.pulse.frame()
	s.heard(f.Len())
	s.last = f
	return f.Head, f.Body, nil
}

// BodySum implements checkpoint.SumSource. If the sum is known, the transport has verified it.
func (s *frameSource) BodySum() (sum uint32, ok bool) { return s.last.BodySum() }
