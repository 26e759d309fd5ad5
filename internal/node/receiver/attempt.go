package receiver

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/local"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

var errSilent = errors.New("nothing was heard from the primary")

// Attempt is one try of a replica to catch up with its primary, and then to follow it. It dials the
// primary and offers what the node has. It receives shards into the staging store, and then the log
// that follows them. Once it has caught up, it applies the log for as long as the link lasts.
//
// An Attempt that ends by itself reports the reason to the state machine, as one event. When stop
// returns, everything that the attempt started has ended.
type Attempt struct {
	uplink.Link
	rcv     *Receiver
	number  replica.Attempt
	untilUp bool // keep dialling until the primary accepts
	parked  *parking

	cancel  context.CancelFunc
	stopped <-chan struct{} // closed when the driver stops the attempt
	install chan struct{}   // closed when the driver orders the install

	frames  chan transport.Frame
	primary cluster.Incarnation // from the primary's first answer; 0 before
	pulse   *pulse              // ends the attempt after LinkTimeout of silence
	partial atomic.Bool         // part of a record has arrived, and the primary must hear of it
	silent  atomic.Bool         // the link was closed because nothing came
	index   indexKeeper
	knows   atomic.Uint64 // version of the latest view that shows a planned split

	end     cluster.LSN // end of the primary's log, as last reported
	behind  int64       // bytes of log between what was sent and that end
	history cluster.History
	laps    laps
	// copy is set while the log is applied to the base, which is then a prefix of history.
	copy *local.Copy
}

// Start begins an attempt to sync with the primary of the machine's group and epoch. With untilUp
// it keeps dialling until the primary accepts. The attempt before it must have ended.
func (rcv *Receiver) Start(m replica.Machine, number replica.Attempt, untilUp bool) *Attempt {
	a := &Attempt{
		Link: uplink.Link{
			Group: m.Group, Epoch: m.Epoch,
			Done: make(chan struct{}), AckWake: make(chan struct{}, 1),
		},
		rcv: rcv, number: number, untilUp: untilUp, parked: &rcv.parked,
		install: make(chan struct{}),
	}
	a.start()
	return a
}

func (a *Attempt) start() {
	ctx, cancel := context.WithCancel(context.Background())
	a.cancel, a.stopped = cancel, ctx.Done()
	go func() {
		defer close(a.Done)
		defer cancel()
		err := a.run(ctx)
		a.parked.failed(err)
		if ctx.Err() != nil {
			return // stopped by the driver, which needs no event
		}
		if errors.Is(err, storage.ErrFull) {
			err = kverr.Both(kverr.ErrFull, err) // there is no space for the sync
		}
		if !a.CaughtUp.Load() {
			a.rcv.Retry.Failed() // the next attempt waits, even if this one was refused at once
		}
		a.rcv.status.failed(err)
		a.post(eventFor(err), err)
	}()
}

// eventFor returns the event that tells the state machine how an attempt ended.
func eventFor(err error) replica.EventKind {
	switch {
	case errors.Is(err, replog.ErrBehind):
		return replica.Behind
	case errors.Is(err, transport.ErrBroken), errors.Is(err, transport.ErrClosed),
		errors.Is(err, errSilent):
		return replica.LinkLost
	case errors.Is(err, kverr.ErrStorage):
		return replica.StorageFault
	}
	return replica.AttemptFailed
}

// Number returns the number that the state machine has given to the attempt.
func (a *Attempt) Number() replica.Attempt { return a.number }

// Install lets the attempt install its staging store. The driver calls it at most once.
func (a *Attempt) Install() { close(a.install) }

// ShowView tells the primary the version of a view that this node knows.
func (a *Attempt) ShowView(version uint64) {
	if a.knows.Swap(version) != version {
		a.WakeAck()
	}
}

// Stop ends the attempt, and waits until it has ended.
func (a *Attempt) Stop() {
	a.cancel()
	<-a.Done
}

func (a *Attempt) post(kind replica.EventKind, cause error) {
	a.rcv.env.Post(replica.Event{
		Kind: kind, Attempt: a.number, View: a.rcv.coord.View().Version,
	}, cause)
}

func (a *Attempt) run(ctx context.Context) error {
	if a.parked.staging != nil && a.parked.staging.History().Group != a.Group {
		a.parked.drop()
	}
	a.rcv.status.begin(a.number, a.parked.staging == nil)
	if err := a.connect(ctx); err != nil {
		return err
	}
	defer a.Stream.Close()
	a.rcv.status.connected(a.number, a.Stream.Peer().ID)
	a.rcv.link.Up(&a.Link)
	defer a.rcv.link.Down(&a.Link)
	a.pulse = newPulse(a.Stream, min(a.rcv.cfg.LinkTimeout, a.rcv.cfg.LagTimeout)/4+beatSlack,
		func() time.Duration {
			return a.rcv.cfg.StretchFor(a.Stream.Peer().ID, a.rcv.cfg.LinkTimeout)
		},
		a.look)
	defer a.pulse.stop()
	a.frames = make(chan transport.Frame, 4)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.read(gctx) })
	g.Go(func() error { return a.acknowledge(gctx) })
	err := a.follow(gctx)
	cancel() // read may be waiting to pass on a frame
	a.Stream.Close()
	broken := g.Wait()
	if err == nil || errors.Is(err, context.Canceled) {
		// follow ended because the link did, so the error of the link counts. In all other cases
		// follow's own error counts: that the link ended then is only a consequence.
		err = broken
	}
	if a.silent.Load() && eventFor(err) == replica.LinkLost {
		err = kverr.Both(errSilent, err)
	}
	return err
}

// connect dials the primary that the view names. With untilUp (the node is Stale) it keeps
// dialling, with backoff, until the primary accepts. The backoff does not grow during a failover,
// because the new primary's writers will wait for this replica.
func (a *Attempt) connect(ctx context.Context) error {
	if err := a.rcv.state.WaitView(ctx, a.rcv.mayFollow); err != nil {
		return err
	}
	a.waitFirstPrimary(ctx)
	for {
		if d := a.rcv.Retry.Left(); d > 0 && a.untilUp {
			select {
			case <-time.After(d):
			case <-a.rcv.Links.Began:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		err := a.rcv.cfg.Hooks.At("dial")
		if err == nil {
			err = a.dial(ctx)
		}
		if err == nil {
			err = a.rcv.cfg.Hooks.At("dialled")
		}
		if err == nil {
			a.post(replica.LinkUp, nil)
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !a.untilUp {
			return err
		}
		a.rcv.status.failed(err)
		if a.hasPrimary(a.rcv.coord.View()) {
			a.rcv.Retry.Failed()
		} else if err := a.rcv.state.WaitView(ctx, a.hasPrimary); err != nil {
			return err
		}
	}
}

// hasPrimary reports whether there is anybody to dial.
func (a *Attempt) hasPrimary(v cluster.View) bool {
	g := v.Groups[a.Group]
	return !g.Primary.IsZero() && g.Transition.Kind != cluster.Failover
}

func (a *Attempt) dial(ctx context.Context) error {
	v := a.rcv.coord.View()
	g := v.Groups[a.Group]
	if !a.hasPrimary(v) {
		return fmt.Errorf("%w: group %v has no primary now", kverr.ErrNoOwner, a.Group)
	}
	if g.Primary == a.rcv.state.Member() {
		return fmt.Errorf("%w: this node is named primary", kverr.ErrBusy)
	}
	s, err := a.rcv.openStream(ctx,
		transport.Peer{ID: g.Primary.Node, Addr: v.Nodes[g.Primary.Node].Addr}, a.rcv.Links)
	if err != nil {
		return fmt.Errorf("dial primary %q: %w", g.Primary.Node, err)
	}
	a.Stream = s
	a.Epoch = g.Epoch
	return nil
}

// beatSlack is how late a heartbeat may be on an idle link before the pulse looks for other signs
// of life.
const beatSlack = 50 * time.Millisecond

// look is called while no whole frame arrives. Bytes of a frame are as good a sign of life, and of
// progress, as a whole one. If the primary has been silent for too long, look closes the link.
func (a *Attempt) look(bytes int64, silent bool) {
	switch {
	case bytes > 0:
		a.rcv.link.Heard(0)
		if !a.CaughtUp.Load() {
			a.rcv.status.part(bytes)
		}
		a.partial.Store(true)
		a.WakeAck()
	case silent:
		a.silent.Store(true)
		a.Stream.Close()
	}
}

// read receives frames until the link ends. Each frame is a sign of life.
func (a *Attempt) read(ctx context.Context) error {
	for {
		f, err := a.Stream.Recv(ctx)
		if err != nil {
			return fmt.Errorf("link to the primary: %w", kverr.Both(transport.ErrBroken, err))
		}
		a.pulse.frame()
		a.rcv.link.Heard(f.Len())
		select {
		case a.frames <- f:
			continue
		default:
			a.pulse.busy.Store(true)
		}
		select {
		case a.frames <- f:
			a.pulse.frame()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// acknowledge reports to the primary how far the base has come. It does so as often as it can send:
// whatever is applied meanwhile shares the next acknowledgement. An acknowledgement without a probe
// that repeats the last LSN means that part of the next record has arrived since.
func (a *Attempt) acknowledge(ctx context.Context) error {
	var told cluster.LSN
	var shown uint64
	var age uplink.AgeProbes
	for first := true; ; {
		select {
		case <-a.AckWake:
		case <-ctx.Done():
			return ctx.Err()
		}
		now := a.rcv.cfg.Clock.Now()
		age.Step(a.rcv.link, &a.Link, now)
		probe := a.Probes.Ask(now)
		if !a.CaughtUp.Load() {
			continue // nothing is acknowledged before the base has caught up
		}
		if err := a.index.step(ctx, a); err != nil {
			return err
		}
		m := wire.Ack{Stamp: a.stamp(), LSN: a.rcv.engine.Base().LSN, CaughtUp: true, Probe: probe}
		if knows := a.knows.Load(); knows != shown {
			m.View, shown = knows, knows
		} else if probe != 0 {
			if a.partial.Load() {
				a.WakeAck() // only an acknowledgement without a probe reports part of a record
			}
		} else if partial := a.partial.Swap(false); !partial && !first && m.LSN == told {
			continue // the last acknowledgement has reported this already
		}
		first, told = false, m.LSN
		kind := wire.KindAck
		if probe != 0 {
			kind = wire.KindProbe
		}
		if err := a.Stream.Send(ctx, transport.Frame{Head: m.Encode(kind)}); err != nil {
			return fmt.Errorf("acknowledge: %w", kverr.Both(transport.ErrBroken, err))
		}
	}
}

func (a *Attempt) stamp() wire.Stamp {
	return wire.Stamp{Group: a.Group, Epoch: a.Epoch, From: a.rcv.inc, To: a.primary,
		Attempt: a.number}
}

// follow runs the attempt on a link. It makes an offer, and receives the shards that the primary
// streams. It repeats that until the log alone is enough. Then it applies the log until the link
// ends.
func (a *Attempt) follow(ctx context.Context) error {
	first := true
	beginRound := func() {
		if first {
			a.post(replica.AnsweredStaged, nil)
		} else {
			a.post(replica.Refetch, nil)
		}
		first = false
	}
	for {
		ans, err := a.negotiate(ctx)
		if err != nil {
			return err
		}
		if err := a.keepCommitted(ctx, ans); err != nil {
			return err
		}
		if a.dropOutdated(ans) {
			continue
		}
		if a.shouldRevert(ans) {
			// The list takes a pass over each diverged shard. That counts as a round, because only
			// the deadline of a round is postponed by progress.
			beginRound()
			staged, err := a.stageRevert(ctx, ans)
			if err != nil {
				return err
			}
			a.post(replica.Received, nil)
			if staged {
				continue
			}
		}
		if a.prefersAll(ans) && a.stageAll(ans) {
			continue
		}
		if err := a.prepare(ans); err != nil {
			return err
		}
		if ans.Streams == 0 {
			if first {
				a.post(replica.AnsweredLog, nil)
			}
			return a.replay(ctx, ans)
		}
		beginRound()
		if err := a.receive(ctx, ans); errors.Is(err, errTooMuchToMerge) {
			a.stageAll(ans) // without the space, the next round resumes this one
		} else if err != nil {
			return err
		}
		a.post(replica.Received, nil)
	}
}

// negotiate offers what the node has, and waits for the primary's answer.
func (a *Attempt) negotiate(ctx context.Context) (*wire.Answer, error) {
	rcv := a.rcv
	// The offer shows only what is committed. The primary would send again what is still pending,
	// and it would be applied twice.
	if err := rcv.env.Flush(ctx); err != nil {
		return nil, err
	}
	o := &wire.Offer{Stamp: a.stamp(), Member: rcv.state.Member()}
	if g, ok := rcv.coord.View().Groups[a.Group]; ok && rcv.env.HasBase(g) {
		o.HasBase = true
		o.Base = rcv.engine.Base()
		o.Changed = rcv.engine.Changed()
	}
	if s := a.parked.staging; s != nil {
		o.Staging, o.History = true, s.History()
		o.Diverged = s.diverged
		for i := range o.Positions {
			o.Positions[i] = s.Position(cluster.Shard(i))
		}
	}
	if err := rcv.cfg.Hooks.At("offer"); err != nil {
		return nil, err
	}
	offer := transport.Frame{Head: o.Encode(), Body: wire.EncodeDivergence(o.Diverged)}
	ans, err := a.ask(ctx, offer)
	if _, refused := errors.AsType[*wire.Refusal](err); ans == nil && !refused {
		a.parked.unanswered(len(offer.Body))
	}
	return ans, err
}

// ask sends an offer, and waits for its answer.
func (a *Attempt) ask(ctx context.Context, offer transport.Frame) (*wire.Answer, error) {
	rcv := a.rcv
	if err := a.Stream.Send(ctx, offer); err != nil {
		return nil, fmt.Errorf("offer: %w", kverr.Both(transport.ErrBroken, err))
	}
	for {
		f, err := a.frame(ctx)
		if err != nil {
			return nil, err
		}
		d := codec.Decoder{B: f.Head}
		switch kind := wire.Kind(d.U8()); kind {
		case wire.KindBeat, wire.KindLog:
			continue // sent before the primary had the offer
		case wire.KindAnswer:
			ans, err := wire.DecodeAnswer(&d)
			if err != nil {
				return nil, err
			}
			if !a.mine(ans.Stamp) {
				rcv.Counts.StaleMessages.Add(1)
				continue
			}
			a.primary = ans.Stamp.From
			a.history = ans.History
			a.end = ans.End
			return ans, rcv.cfg.Hooks.At("answered")
		case wire.KindRefuse:
			r, err := wire.DecodeRefusal(&d)
			if err != nil {
				return nil, err
			}
			return nil, r
		default:
			return nil, fmt.Errorf("%w: kind %d in reply to an offer", codec.ErrMalformed, kind)
		}
	}
}

// mine reports whether a message belongs to this attempt and comes from the primary that answered
// it.
func (a *Attempt) mine(s wire.Stamp) bool {
	return s.Group == a.Group && s.Epoch == a.Epoch && s.To == a.rcv.inc && s.Attempt == a.number &&
		(a.primary == 0 || s.From == a.primary)
}

func (a *Attempt) frame(ctx context.Context) (transport.Frame, error) {
	select {
	case f := <-a.frames:
		if len(f.Head) == 0 {
			return f, fmt.Errorf("%w: empty head", codec.ErrMalformed)
		}
		return f, nil
	case <-ctx.Done():
		return transport.Frame{}, ctx.Err()
	}
}

// waitFirstPrimary waits, for a lease at most, while a group that came out of a split has never had
// a primary. After a failed dial the attempt would pause, and the first writes would wait for it.
func (a *Attempt) waitFirstPrimary(ctx context.Context) {
	had := func(v cluster.View) bool {
		g := v.Groups[a.Group]
		return g.Birth.IsZero() || g.Epoch > g.Birth.Epoch
	}
	if !a.untilUp || had(a.rcv.coord.View()) {
		return
	}
	ctx, cancel := a.rcv.cfg.WithTimeout(ctx, a.rcv.cfg.Lease())
	defer cancel()
	_ = a.rcv.state.WaitView(ctx, had)
}
