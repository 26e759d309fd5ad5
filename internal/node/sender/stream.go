package sender

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// checkpointStreams is the largest number of streams that carry the shards of one round in
// parallel.
const checkpointStreams = 2

// streams returns their number on this node. Each stream keeps a processor busy, and half of the
// processors are left to others.
func streams() uint8 {
	return uint8(min(max(runtime.GOMAXPROCS(0)/2, 1), checkpointStreams))
}

// round is what the primary streams for one answer. The replica opens the streams.
type round struct {
	id     uint64
	kind   storage.StageKind // see planSync
	ans    *wire.Answer
	offer  *wire.Offer
	begun  time.Time
	sent   atomic.Int64 // bytes
	served [checkpointStreams]atomic.Bool
}

// decide answers an offer. It keeps the tombstones that the sync will need, and starts a round if
// there is something to stream.
func (snd *Sender) decide(s *Session, o *wire.Offer) *wire.Answer {
	src := &syncSource{base: snd.engine.Base(), horizons: snd.engine.Horizons()}
	src.floor = snd.ring.Reach()
	_, src.end = snd.ring.Bounds()
	a, kind := planSync(src, o)
	a.Stamp = s.stamp
	s.pin(tombstonesNeeded(src, o, a))
	full := int64(0)
	for _, p := range a.Plans {
		if !p.Stream {
			continue
		}
		a.Streams = streams()
		if p.Kind == storage.StageFull {
			full++
		}
	}
	if a.Streams > 0 {
		stats := snd.engine.Stats()
		a.Bytes = stats.LiveBytes * full / cluster.NumShards
		a.Entries = stats.Entries * full / cluster.NumShards
		a.Cache = snd.cfg.Evicts()
		a.Marks = snd.engine.TimeMarks()
		snd.startRound(s, o, a, kind)
	} else {
		snd.Counts.answered(kind)
	}
	return a
}

// startRound makes the streams of the answer available. From the fourth round of a session on, it
// slows writers down to half the rate of the last round: otherwise the rounds might never end.
func (snd *Sender) startRound(s *Session, o *wire.Offer, a *wire.Answer, kind storage.StageKind) {
	prev := s.round.Load()
	a.Round = 1
	if prev != nil {
		a.Round = prev.id + 1
		if prev.sent.Load() > 0 {
			rate := float64(prev.sent.Load()) / max(time.Since(prev.begun).Seconds(), 1e-3)
			snd.throttleForRound(s, a.Round, int64(rate))
		}
	}
	s.round.Store(&round{id: a.Round, kind: kind, ans: a, offer: o, begun: time.Now()})
}

// ServeCheckpoint handles a checkpoint stream. It sends the stream's part of the shards of a round,
// one after the other.
func (snd *Sender) ServeCheckpoint(stream transport.Stream) {
	ctx, cancel := snd.cfg.WithTimeout(snd.tasks.Context(), snd.cfg.ConnectTimeout)
	f, err := stream.Recv(ctx)
	cancel()
	if err != nil {
		return
	}
	open, err := wire.DecodeOpenStream(f.Head)
	if err != nil {
		snd.log.Warn("a peer opened a malformed checkpoint stream",
			"peer", stream.Peer().ID, "error", err)
		return
	}
	s := snd.find(stream.Peer().ID, open.Stamp)
	if s == nil {
		snd.Counts.StaleMessages.Add(1)
		return
	}
	r := s.round.Load()
	if r == nil || r.id != open.Round || open.Index >= r.ans.Streams ||
		r.served[open.Index].Swap(true) {
		snd.Counts.StaleMessages.Add(1)
		return
	}
	if open.Index == 0 { // not before: a replica may answer with another offer
		snd.Counts.answered(r.kind)
	}
	ctx, cancel = context.WithCancel(s.ctx) // the streams of a session end with it
	defer cancel()
	stop := context.AfterFunc(ctx, func() { stream.Close() })
	defer stop()
	if err := snd.streamShards(ctx, stream, s, r, open.Index); err != nil && ctx.Err() == nil {
		snd.log.Info("a checkpoint stream ended early",
			"replica", s.Member.Node, "attempt", s.stamp.Attempt, "error", err)
		return
	}
	if stream.CloseWrite() == nil {
		_, _ = stream.Recv(ctx) // until the replica has read it all
	}
}

// frameSink writes the sections of a checkpoint to a stream. Each section is one frame.
type frameSink struct {
	ctx    context.Context
	stream transport.Stream
}

func (s frameSink) WriteSection(head, body []byte, sum uint32) error {
	f := transport.Frame{Head: head, Body: body}
	f.SetBodySum(sum)
	return s.stream.Send(s.ctx, f)
}

// part returns the shards for one of the round's streams. They are neighbours, so that a store that
// keeps its keys in order can write them as they arrive.
func (r *round) part(index uint8) []cluster.Shard {
	var all []cluster.Shard
	for i, p := range r.ans.Plans {
		if p.Stream {
			all = append(all, cluster.Shard(i))
		}
	}
	n, of := int(index), int(r.ans.Streams)
	return all[len(all)*n/of : len(all)*(n+1)/of]
}

func (snd *Sender) streamShards(
	ctx context.Context, stream transport.Stream, s *Session, r *round, index uint8,
) error {
	shards := r.part(index)
	w := checkpoint.NewWriter(frameSink{ctx, stream}, wire.StreamTag(s.stamp.Attempt, r.id))
	err := w.Header(checkpoint.Header{
		History: r.ans.History, Bytes: -1, Entries: -1, Shards: shards,
	})
	if err != nil {
		return err
	}
	unrested := 0
	for _, shard := range shards {
		if err := snd.streamShard(ctx, w, s, r, shard, &unrested); err != nil {
			return fmt.Errorf("stream shard %d: %w", shard, err)
		}
	}
	return w.Close()
}

// capture takes the snapshot of a shard that a plan asks for. A stream that cannot be resumed
// starts again. If the plan asks for changes since an LSN below the horizon, the shard is sent in
// full. Both concern this shard only.
func (snd *Sender) capture(
	shard cluster.Shard, p wire.Plan, o *wire.Offer,
) (storage.Capture, wire.Plan, error) {
	req := storage.CaptureRequest{Above: p.Above}
	req.Also, _ = o.Diverged.Of(shard, p.Above)
	if p.Resume {
		pos := o.Positions[shard]
		req.Token, req.Position = pos.Token, pos.LSN
		c, err := snd.engine.Capture(shard, req)
		if err == nil {
			return c, p, nil
		}
		if !errors.Is(err, storage.ErrToken) && !errors.Is(err, storage.ErrHorizon) {
			return nil, p, err
		}
		p.Resume = false
		req.Token = nil
		req.Position = 0
		if p.Above == 0 {
			// Everything is sent, but not the deletions, which may be forgotten by now. So nothing
			// may stay that was staged before.
			p = wire.Plan{Kind: storage.StageFull, Stream: true}
		}
	}
	c, err := snd.engine.Capture(shard, req)
	if errors.Is(err, storage.ErrHorizon) {
		p = wire.Plan{Kind: storage.StageFull, Stream: true}
		c, err = snd.engine.Capture(shard, storage.CaptureRequest{})
	}
	return c, p, err
}

// While writers wait for acknowledgements, a stream pauses for restTime after every restEvery
// bytes.
const (
	restTime  = 100 * time.Microsecond
	restEvery = 128 << 10
)

// rest leaves the processors to others for a moment. Otherwise a sync keeps all of them busy.
// While there is always a goroutine to run, the Go scheduler polls the network only every 10 ms,
// and each acknowledgement would wait for that.
func rest(ctx context.Context) error {
	t := time.NewTimer(restTime)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (snd *Sender) streamShard(
	ctx context.Context, w *checkpoint.Writer, s *Session, r *round, shard cluster.Shard,
	unrested *int,
) error {
	c, p, err := snd.capture(shard, r.ans.Plans[shard], r.offer)
	if err != nil {
		return err
	}
	defer c.Close()
	if slow, ok := c.(storage.SlowCapture); ok {
		slow.OnProgress(func() { s.reads.Store(true) })
	}
	kind := checkpoint.Full
	if p.Kind == storage.StageDelta {
		kind = checkpoint.Delta
	}
	bytes, entries := c.Extent()
	err = w.BeginShard(checkpoint.ShardHeader{
		Shard: shard, Kind: kind, Resume: p.Resume, LSN: c.LSN(), Horizon: c.Horizon(),
		Above: p.Above, Bytes: bytes, Entries: entries,
	})
	if err != nil {
		return err
	}
	for {
		b, err := c.Next()
		if errors.Is(err, io.EOF) {
			return w.EndShard()
		}
		if err != nil {
			return err
		}
		if s.Term.Fenced.Load() && snd.state.Load().Machine.State != replica.Fenced {
			return errTermOver
		}
		s.paced.Add(int64(len(b.Data)))
		err = snd.env.Limit.Wait(ctx, len(b.Data))
		s.paced.Add(-int64(len(b.Data)))
		if err != nil {
			return err
		}
		if *unrested += len(b.Data); *unrested >= restEvery && s.Term.Waited() {
			*unrested = 0
			if err := rest(ctx); err != nil {
				return err
			}
		}
		if err := w.Block(b.Data, b.Entries, b.Token); err != nil {
			return err
		}
		r.sent.Add(int64(len(b.Data)))
	}
}
