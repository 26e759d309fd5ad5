package watch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/pull"
	"github.com/hessonite/kv/transport"
)

// A feed brings the changes of one group to the watches over all groups, which share it
// (watch_relay.go). It is an ordinary watch at the group's primary. If that is another node, the
// feed has a stream of its own, so it holds up no request.
//
// A feed has only what the group itself has written. In a group that came out of a split,
// FromStart is the place after all that it has inherited.

// feed passes a group's changes to deliver, from one primary after the other.
func (n *Service) feed(ctx context.Context, r feedRequest, deliver func(feedBatch) error) error {
	pause := watchPause{n: n}
	pass := func(b feedBatch) error {
		if b.At != r.From {
			r.From, pause.last = b.At, 0
		}
		return deliver(b)
	}
	for {
		moved := n.state.Moved.Wait()
		err := n.feedOnce(ctx, r, pass)
		if gap, ok := errors.AsType[*GapError](err); ok {
			before := r.From
			if err = n.bridge(ctx, r, pass); r.From != before {
				continue
			} else if err == nil {
				return gap
			}
		}
		if err := pause.after(ctx, err, moved); err != nil {
			return err
		}
		n.log.Debug("a watch connects again", "group", r.Group.String(), "error", err)
	}
}

// bridge asks the replicas for changes that the primary's log lacks. A primary to which the group
// has just moved has a shorter log than they have. After an error it is not known whether they can
// help.
func (n *Service) bridge(ctx context.Context, r feedRequest, deliver func(feedBatch) error) error {
	v := n.coord.View()
	g := v.Groups[r.Group]
	if v.Level < cluster.GrowthLevel {
		return nil
	}
	goal, err := n.commitPoints.ask(ctx, n, r.Group)
	r.Tell = goal.At.Version.LSN()
	for _, m := range g.Members {
		if err != nil || !m.InSync || m.MemberID == g.Primary {
			continue
		}
		peer := transport.Peer{ID: m.Node, Addr: v.Nodes[m.Node].Addr}
		if n.bridgeAt(ctx, peer, r, goal.Epoch, deliver) {
			return nil
		}
	}
	if err == nil && n.coord.View().Groups[r.Group].Epoch != g.Epoch {
		return kverr.ErrLookAgain
	}
	return err
}

// bridgeAt reads a replica's log up to r.Tell, and reports whether the position has moved.
func (n *Service) bridgeAt(
	ctx context.Context, from transport.Peer, r feedRequest, epoch cluster.Epoch,
	deliver func(feedBatch) error,
) (moved bool) {
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.LinkTimeout)
	defer cancel()
	_ = n.feedAt(ctx, from, r, func(b feedBatch) error {
		if b.At == r.From {
			return nil
		}
		// What an earlier epoch shows above the commit point was dropped by force.
		if b.Epoch != epoch && b.At.Version.LSN() > r.Tell {
			return kverr.ErrLookAgain
		}
		if moved = true; b.At.Version.LSN() >= r.Tell {
			cancel()
		}
		return deliver(b)
	})
	return moved
}

// feeder returns the node to ask for a group's changes. Below the feature level no other node can
// be asked.
func (n *Service) feeder(v cluster.View, g cluster.GroupID) transport.Peer {
	id := v.Groups[g].Primary.Node
	if !n.state.HasLevel() {
		id = n.cfg.ID
	}
	return transport.Peer{ID: id, Addr: v.Nodes[id].Addr}
}

// feedOnce carries out a request at one node, for as long as that is the one to ask.
func (n *Service) feedOnce(ctx context.Context, r feedRequest, deliver func(feedBatch) error) error {
	from := n.feeder(n.coord.View(), r.Group)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() {
		defer cancel()
		_ = n.state.WaitView(ctx, func(v cluster.View) bool { return n.feeder(v, r.Group) != from })
	})
	return n.feedAt(ctx, from, r, deliver)
}

// feedAt carries out a request at this node or another one.
func (n *Service) feedAt(
	ctx context.Context, from transport.Peer, r feedRequest, deliver func(feedBatch) error,
) error {
	switch {
	case from.ID == "":
		return fmt.Errorf("%w: group %s has no primary", kverr.ErrNoOwner, r.Group)
	case from.ID == n.cfg.ID:
		err := n.feedHere(ctx, r, deliver)
		if errors.Is(err, kverr.ErrStorage) && ctx.Err() == nil && !(n.state.HasLevel() && n.state.HasSuccessor()) {
			return lasting{err}
		}
		return err
	case n.cfg.Transport == nil:
		return lasting{fmt.Errorf("%w: node %q cannot be watched without a Transport",
			kverr.ErrInvalid, from.ID)}
	}
	if err := n.feedFrom(ctx, from, r, deliver); err != nil {
		return fmt.Errorf("watch at node %q: %w", from.ID, err)
	}
	return nil
}

// feedFrom carries out a request at another node.
func (n *Service) feedFrom(
	ctx context.Context, from transport.Peer, r feedRequest, deliver func(feedBatch) error,
) error {
	s, err := pull.Open(ctx, n.cfg, from, r.encode())
	if err != nil {
		return err
	}
	defer s.Close()
	for {
		f, err := pull.Recv(ctx, n.cfg, s)
		if err != nil {
			return err
		}
		b, err := decodeFeedBatch(f.Body, r.Group)
		f.Release()
		if err != nil {
			return err
		}
		if err := deliver(b); err != nil || r.From.From == FromNow {
			return err
		}
	}
}

// Accept decodes the request for a feed that another node has sent.
func (n *Service) Accept(msg []byte) (pull.Answer, error) {
	r, err := decodeFeedRequest(msg)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, s transport.Stream) { n.serveFeed(ctx, s, r) }, nil
}

// serveFeed sends a feed to another node.
func (n *Service) serveFeed(ctx context.Context, s transport.Stream, r feedRequest) {
	err := n.feedHere(ctx, r, func(b feedBatch) error {
		return s.Send(ctx, transport.Frame{Body: b.encode()})
	})
	if err != nil {
		_ = s.Send(ctx, transport.Frame{Body: encodeFeedEnd(err)})
	}
	_ = s.CloseWrite() // if the last frame is lost, the peer asks again
}

// feedHere carries out a request on this node's log.
func (n *Service) feedHere(ctx context.Context, r feedRequest, deliver func(feedBatch) error) error {
	w := n.newWatch(r.Prefix, r.From, r.KeysOnly)
	defer w.close()
	w.only, w.view, w.tell = r.Group, n.state.Routes.Load().Version, r.Tell
	if r.From.From == FromNow {
		b, err := w.commitPoint(ctx)
		if err != nil {
			return err
		}
		return deliver(b)
	}
	beat := time.NewTicker(max(r.Beat, time.Millisecond))
	defer beat.Stop()
	for told := r.From; ctx.Err() == nil; {
		before := w.at
		events, due, err := w.poll(ctx, beat.C)
		if err != nil {
			return err
		}
		// The position that the watcher has must stay well within the log, or a failover would be a
		// gap for keys that have not even changed. After a split it waits for the position.
		due = due || w.passed > n.cfg.LogBytes/8 || before < r.Tell && r.Tell <= w.at
		if len(events) == 0 && !due && w.given.to.IsZero() {
			continue
		}
		w.passed, w.given = 0, splitNote{}
		if w.position() == told && w.isCutOff() {
			continue // a beat would tell the watcher that it misses nothing
		}
		told = w.position()
		b := feedBatch{Epoch: n.state.Load().Machine.Epoch, At: w.position(), Events: events}
		if err := deliver(b); err != nil {
			return err
		}
	}
	return ctx.Err()
}
