package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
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
		p := peers[try%len(peers)]
		if p.ID != c.opts.ID {
			err := c.watchAt(transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr})
			if err != nil {
				c.log.Debug("cannot watch the view at a voter", "peer", p.ID, "error", err)
			}
		}
		if c.views.View().Version != version {
			began = time.Now()
		}
		c.sleep(c.pauseAfter(began))
	}
}

// getsTheLog reports whether Raft keeps this voter's view up to date. A leader stops sending to a
// voter that it removes, often without telling it. That voter counts as in touch for much longer.
func (c *Coordinator) getsTheLog() bool {
	return c.inTouch() && (c.raft().IsLeader() ||
		time.Since(c.raft().LastContact()) < c.stretch(c.opts.Timing.Heartbeat/2))
}

// sleep waits for d, or until the coordinator closes.
func (c *Coordinator) sleep(d time.Duration) { _ = wait.Sleep(c.ctx, d) }

func (c *Coordinator) watchAt(p transport.Peer) error {
	dctx, cancel := context.WithTimeout(c.ctx, c.silenceTimeout())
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
		f, err := w.Next(c.ctx)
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
	c.views.Publish(v)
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
