package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// watch keeps the view up to date by watching a voter that is in touch with its leader. A voter
// itself does so only while it gets no log: because it waits to be added, was removed, or cannot
// reach the leader. Its node continues to work in the meantime.
func (c *Coordinator) watch() {
	began := time.Now()
	// It may be in touch after a step. That time shrinks again when a delay ends.
	for c.raft() != nil && c.raft().LastIndex() > 0 && c.ctx.Err() == nil &&
		time.Since(began) < c.stepTimeout() {
		c.sleep(c.opts.Timing.Heartbeat)
	}
	began = time.Now()
	var failed failedWatch
	for try := 0; c.ctx.Err() == nil && c.halted() == nil; try++ {
		if c.getsTheLog() {
			c.sleep(c.opts.Timing.Heartbeat / 4) // well within a lease
			began = time.Now()
			continue
		}
		// An empty voter does not adopt a generation without a leader: Recover may end it.
		if c.readmits() && c.generation().IsZero() && !c.led.Load() && c.diskFault() == nil {
			c.sleep(c.pauseAfter(began))
			continue
		}
		version := c.views.View().Version
		peers := c.known()
		p, leads := c.leaderToWatch(failed)
		if !leads {
			p = peers[try%len(peers)].transportPeer()
		}
		if string(p.ID) != c.opts.ID {
			ctx, stop := c.untilOtherLeads(p.ID, failed)
			if err := c.watchAt(ctx, p); err != nil && ctx.Err() == nil {
				c.log.Debug("cannot watch the view at a voter", "peer", p.ID, "error", err)
				if leads {
					failed = failedWatch{p.ID, time.Now().Add(leaderRetry)}
				}
			}
			stop()
		}
		if c.views.View().Version != version {
			began = time.Now()
		}
		c.sleep(c.pauseAfter(began))
	}
}

const (
	// leaderRetry is how long a coordinator watches at other voters after the leader has failed it.
	leaderRetry = 10 * time.Second
	// leaderAudience is the most nodes to which one voter can send a view in a tenth of a second, at
	// 1 Gbit/s. In a larger cluster, the voters have to share that work.
	leaderAudience = 300
)

// failedWatch names the leader at which a watch has last failed, and when to try it again.
type failedWatch struct {
	id    cluster.NodeID
	retry time.Time
}

// leaderToWatch returns the leader, if a coordinator without a vote should watch there. A sick
// leader gives way, but a sick follower stays, and passes each view on late. A node that hears late
// of its promotion asks for no lease in time, and is replaced again.
//
// A voter watches only while it lacks the leader's log, so it has to turn to the others.
func (c *Coordinator) leaderToWatch(failed failedWatch) (transport.Peer, bool) {
	p := c.leader.Load()
	if p == nil || c.generation().IsZero() || c.raft() != nil && !c.isStandbyOrUnlisted() ||
		p.ID == failed.id && time.Now().Before(failed.retry) ||
		len(c.View().Nodes) > leaderAudience {
		return transport.Peer{}, false
	}
	return *p, true
}

// untilOtherLeads returns a context that ends when leaderToWatch names another voter than id.
func (c *Coordinator) untilOtherLeads(
	id cluster.NodeID, failed failedWatch,
) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var waiting sync.WaitGroup
	waiting.Go(func() {
		defer cancel()
		for {
			served := c.served.Wait()
			if p, leads := c.leaderToWatch(failed); leads && p.ID != id {
				return
			}
			select {
			case <-served:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() { cancel(); waiting.Wait() }
}

// getsTheLog reports whether Raft keeps this voter's view up to date. A leader stops sending to a
// voter that it removes, often without telling it. That voter counts as in touch for much longer.
func (c *Coordinator) getsTheLog() bool {
	return c.inTouch() && (c.raft().IsLeader() ||
		time.Since(c.raft().LastContact()) < c.stretch(c.opts.Timing.Heartbeat/2))
}

// sleep waits for d, or until the coordinator closes.
func (c *Coordinator) sleep(d time.Duration) { _ = wait.Sleep(c.ctx, d) }

func (c *Coordinator) watchAt(ctx context.Context, p transport.Peer) error {
	dctx, cancel := context.WithTimeout(ctx, c.silenceTimeout())
	defer cancel()
	s, err := c.dial(dctx, p)
	if err != nil {
		return err
	}
	defer s.Close()
	ask := wire.Request{Kind: wire.AskWatch, ID: wire.WatchID, Generation: c.generation()}
	if err := s.Send(dctx, transport.Frame{Head: ask.Head()}); err != nil {
		return err
	}
	for w := wire.NewWatcher(s, c.silenceTimeout); !c.getsTheLog(); {
		f, err := w.Next(ctx)
		if err != nil {
			return err
		}
		if err := c.publishFrame(p, f); err != nil {
			return err
		}
	}
	return nil
}

// publishFrame handles a frame from the voter that is being watched, and publishes the view in it.
func (c *Coordinator) publishFrame(p transport.Peer, f transport.Frame) error {
	defer c.review()
	if _, code, err := wire.DecodeAnswer(f.Head); code == wire.CodeOf(ErrOtherCluster) {
		err = wire.ErrorOf(code, string(f.Body))
		c.evidence.noteView(err)
		return err
	} else if err != nil || code != wire.CodeOK {
		return errors.Join(fmt.Errorf("%s", f.Body), err)
	}
	g, v, err := decodeSnapshot(f.Body)
	if err != nil {
		return err
	}
	if now := c.generation(); !now.IsZero() && !g.IsZero() && now != g {
		err := fmt.Errorf("%w: voter %q is of generation %s, this node of %s",
			ErrOtherCluster, p.ID, g, now)
		c.evidence.noteView(err)
		return err
	}
	if g.IsZero() && !c.generation().IsZero() {
		return nil // its view may be of any cluster
	}
	// A survivor's view would hide those of the cluster that this voter bootstraps.
	if c.bootstrapping() && !c.led.Load() && c.diskFault() == nil && !c.knowsDiskIn(g) {
		return fmt.Errorf("voter %q: %w", p.ID, errUnknownPeer)
	}
	c.evidence.noteView(nil)
	if v.Version > c.View().Version || c.generation().IsZero() {
		c.evidence.noteNewView() // hosts without a log may pass an old one on for ever
	}
	if !g.IsZero() {
		c.heard.CompareAndSwap(nil, &g)
	}
	if v.Version > 0 && v.Level < feature.Floor {
		c.sawLowView.Store(true)
	}
	show(&c.views, v)
	return nil
}

// generation returns the generation of the coordinator's cluster, from its log or else from the
// voters that it has watched. It is zero while the coordinator belongs to no cluster.
func (c *Coordinator) generation() cluster.ID {
	if g := c.fsm.current(); !g.IsZero() {
		return g
	}
	if g := c.heard.Load(); g != nil {
		return *g
	}
	return cluster.ID{}
}
