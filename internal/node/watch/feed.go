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
// (relay.go). It is an ordinary watch at the group's primary. If that is another node, the
// feed has a stream of its own, so it holds up no request.
//
// A feed has only what the group itself has written. In a group that came out of a split,
// FromStart is the place after all that it has inherited.

// feed passes a group's changes to deliver, from one primary after the other.
func (svc *Service) feed(ctx context.Context, r feedRequest, deliver func(feedBatch) error) error {
	pause := backoff{svc: svc}
	pass := func(b feedBatch) error {
		if b.At != r.From {
			r.From, pause.last = b.At, 0
		}
		return deliver(b)
	}
	for {
		moved := svc.state.Moved.Wait()
		err := svc.feedOnce(ctx, r, pass)
		if gap, ok := errors.AsType[*GapError](err); ok {
			before := r.From
			err = svc.bridge(ctx, r, pass)
			if r.From != before {
				continue
			} else if err == nil {
				return gap
			}
		}
		if err := pause.after(ctx, err, moved); err != nil {
			return err
		}
		svc.logger.Debug("a watch connects again", "group", r.Group.String(), "error", err)
	}
}

// bridge asks the replicas for changes that the primary's log lacks. A primary to which the group
// has just moved has a shorter log than they have. After an error it is not known whether they can
// help.
func (svc *Service) bridge(
	ctx context.Context, r feedRequest, deliver func(feedBatch) error,
) error {
	v := svc.coord.View()
	g := v.Groups[r.Group]
	goal, err := svc.commitPoints.ask(ctx, svc, r.Group)
	r.Tell = goal.At.Version.LSN()
	for _, m := range g.Members {
		if err != nil || !m.InSync || m.MemberID == g.Primary {
			continue
		}
		peer := transport.Peer{ID: m.Node, Addr: v.Nodes[m.Node].Addr}
		if svc.bridgeAt(ctx, peer, r, goal.Epoch, deliver) {
			return nil
		}
	}
	if err == nil && svc.coord.View().Groups[r.Group].Epoch != g.Epoch {
		return kverr.ErrLookAgain
	}
	return err
}

// bridgeAt reads a replica's log up to r.Tell, and reports whether the position has moved.
func (svc *Service) bridgeAt(
	ctx context.Context, from transport.Peer, r feedRequest, epoch cluster.Epoch,
	deliver func(feedBatch) error,
) (moved bool) {
	ctx, cancel := svc.cfg.WithTimeout(ctx, svc.cfg.LinkTimeout)
	defer cancel()
	_ = svc.feedAt(ctx, from, r, func(b feedBatch) error {
		if b.At == r.From {
			return nil
		}
		// What an earlier epoch shows above the commit point was dropped by force.
		if b.Epoch != epoch && b.At.Version.LSN() > r.Tell {
			return kverr.ErrLookAgain
		}
		moved = true
		if b.At.Version.LSN() >= r.Tell {
			cancel()
		}
		return deliver(b)
	})
	return moved
}

// feeder returns the node to ask for a group's changes.
func feeder(v cluster.View, g cluster.GroupID) transport.Peer {
	id := v.Groups[g].Primary.Node
	return transport.Peer{ID: id, Addr: v.Nodes[id].Addr}
}

// feedOnce carries out a request at one node, for as long as that is the one to ask.
func (svc *Service) feedOnce(
	ctx context.Context, r feedRequest, deliver func(feedBatch) error,
) error {
	from := feeder(svc.coord.View(), r.Group)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() {
		defer cancel()
		_ = svc.state.WaitView(ctx, func(v cluster.View) bool {
			return feeder(v, r.Group) != from
		})
	})
	return svc.feedAt(ctx, from, r, deliver)
}

// feedAt carries out a request at this node or another one.
func (svc *Service) feedAt(
	ctx context.Context, from transport.Peer, r feedRequest, deliver func(feedBatch) error,
) error {
	switch {
	case from.ID == "":
		return fmt.Errorf("%w: group %s has no primary", kverr.ErrNoOwner, r.Group)
	case from.ID == svc.cfg.ID:
		err := svc.feedHere(ctx, r, deliver)
		if errors.Is(err, kverr.ErrStorage) && ctx.Err() == nil && !svc.state.HasSuccessor() {
			return permanent{err}
		}
		return err
	case svc.cfg.Transport == nil:
		return permanent{fmt.Errorf("%w: node %q cannot be watched without a Transport",
			kverr.ErrInvalid, from.ID)}
	}
	if err := svc.feedFrom(ctx, from, r, deliver); err != nil {
		return fmt.Errorf("watch at node %q: %w", from.ID, err)
	}
	return nil
}

// feedFrom carries out a request at another node.
func (svc *Service) feedFrom(
	ctx context.Context, from transport.Peer, r feedRequest, deliver func(feedBatch) error,
) error {
	s, err := pull.Open(ctx, svc.cfg, from, r.encode())
	if err != nil {
		return err
	}
	defer s.Close()
	for {
		f, err := pull.Recv(ctx, svc.cfg, s)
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
func (svc *Service) Accept(msg []byte) (pull.Answer, error) {
	r, err := decodeFeedRequest(msg)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, s transport.Stream) { svc.serveFeed(ctx, s, r) }, nil
}

// serveFeed sends a feed to another node.
func (svc *Service) serveFeed(ctx context.Context, s transport.Stream, r feedRequest) {
	err := svc.feedHere(ctx, r, func(b feedBatch) error {
		return s.Send(ctx, transport.Frame{Body: b.encode()})
	})
	if err != nil {
		_ = s.Send(ctx, transport.Frame{Body: encodeFeedEnd(err)})
	}
	_ = s.CloseWrite() // if the last frame is lost, the peer asks again
}

// feedHere carries out a request on this node's log.
func (svc *Service) feedHere(
	ctx context.Context, r feedRequest, deliver func(feedBatch) error,
) error {
	w := svc.newWatch(r.Prefix, r.From, r.KeysOnly)
	defer w.close()
	w.only = r.Group
	w.view = svc.state.Routes.Load().Version
	w.tell = r.Tell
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
		due = due || w.passed > svc.cfg.LogBytes/8 || before < r.Tell && r.Tell <= w.at
		if len(events) == 0 && !due && w.split.to.IsZero() {
			continue
		}
		w.passed, w.split = 0, splitMarker{}
		if w.position() == told && w.isCutOff() {
			continue // a beat would tell the watcher that it misses nothing
		}
		told = w.position()
		b := feedBatch{Epoch: svc.state.Load().Machine.Epoch, At: w.position(), Events: events}
		if err := deliver(b); err != nil {
			return err
		}
	}
	return ctx.Err()
}
