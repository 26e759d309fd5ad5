package consensus

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// passiveWatch is all that a coordinator with Options.Passive does by itself. Others learn the
// leader from the answers to their heartbeats. This one knows a leader while it watches a voter
// that names one.
type passiveWatch struct {
	c     *Coordinator
	named Peer      // the leader that was named last, perhaps by a host without a vote
	fled  time.Time // when it last left a starved voter
}

func (c *Coordinator) watchPassively() {
	w, began := passiveWatch{c: c}, time.Now()
	for try := rand.IntN(len(c.opts.Peers)); c.ctx.Err() == nil; try++ {
		list, tried := w.candidates(), time.Now()
		p := list[try%len(list)]
		err := w.watchAt(p.transportPeer())
		c.leader.Store(nil)
		c.log.Debug("cannot watch the view at a voter", "peer", p.ID, "error", err)
		if time.Since(tried) > c.stepTimeout() { // it has worked for a while
			began = time.Now()
		}
		if time.Since(began) < 2*c.stepTimeout() {
			c.sleep(askPause)
		} else { // hundreds may be searching
			c.sleep(c.opts.Timing.Heartbeat/4 + rand.N(c.opts.Timing.Heartbeat/2))
		}
	}
}

// candidates returns all nodes that may be voters.
func (w *passiveWatch) candidates() []Peer {
	list, v := slices.Clone(w.c.known()), w.c.views.View()
	add := func(p Peer) {
		if p.Addr != "" && !slices.Contains(list, p) {
			list = append(list, p)
		}
	}
	for _, id := range v.NodeIDs() {
		if _, isHost := v.Hosts[string(id)]; isHost {
			add(Peer{ID: string(id), Addr: v.Nodes[id].Addr})
		}
	}
	add(w.named)
	return list
}

// watchAt publishes the views of one voter, until that fails.
func (w *passiveWatch) watchAt(p transport.Peer) error {
	c := w.c
	ctx, cancel := context.WithTimeout(c.ctx, c.silenceTimeout())
	defer cancel()
	s, err := c.dial(ctx, p)
	if err != nil {
		return err
	}
	defer s.Close()
	watching, stop := context.WithCancel(c.ctx)
	var guard sync.WaitGroup
	guard.Go(func() { w.awaitStarved(watching, p); stop() })
	defer guard.Wait()
	defer stop()
	watcher, ours := wire.NewWatcher(s, c.silenceTimeout), false
	var leader *transport.Peer
	watcher.OnPing = func(code wire.Code, body []byte) {
		leader = w.leaderIn(p, code, body)
		if ours {
			c.leader.Store(leader)
		}
	}
	// A voter without a leader is of no use, except to show that the right cluster is still there.
	if err := watcher.Greet(ctx); err != nil &&
		(ctx.Err() != nil || c.generation().IsZero() || !c.evidence.sawOtherView()) {
		return err
	}
	ask := wire.Request{Kind: wire.AskWatch, ID: wire.WatchID, Generation: c.generation()}
	for err = s.Send(ctx, transport.Frame{Head: ask.Head()}); err == nil; ours = true {
		var f transport.Frame
		if f, err = watcher.Next(watching); err != nil {
			break
		}
		if err = c.publishFrame(p, f); err == nil {
			c.leader.Store(leader)
		}
		if err == nil && !ours {
			c.watched.Store(&watchedVoter{watcher, watching})
			c.rewatched.Notify()
		}
	}
	c.watched.Store(nil)
	return err
}

// awaitStarved returns when ctx ends, or when the voter is starved and this process is not. That
// voter passes views on late, and is slow to notice that it has lost touch. The next one may be no
// better, so this happens only now and then.
func (w *passiveWatch) awaitStarved(ctx context.Context, p transport.Peer) {
	for wait.Sleep(ctx, w.c.Lease()) == nil {
		d := w.c.Delays()
		if sched.StandsOut(d.Hosts[p.ID.Host()], d.Own) && time.Since(w.fled) > health.HoldMin {
			w.fled = time.Now()
			return
		}
	}
}

// leaderIn returns the leader that the answer to a ping names, or nil.
func (w *passiveWatch) leaderIn(from transport.Peer, code wire.Code, body []byte) *transport.Peer {
	switch {
	case code == wire.CodeNotLeader && len(body) > 0:
		from = serverid.Address(body).Peer()
	case code != wire.CodeOK:
		return nil
	}
	w.named = Peer{ID: string(from.ID), Addr: from.Addr}
	return &from
}
