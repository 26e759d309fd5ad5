package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// Missing dials all other voters now, all at once. It returns nil if each of them answers.
// Otherwise the error names each one that does not, and why, even if the others are a majority. It
// wraps the causes, such as transport.ErrWrongCluster and ErrOtherCluster.
//
// A voter has four times Timing.Heartbeat to answer, or until ctx ends.
func (c *Coordinator) Missing(ctx context.Context) error {
	if c.ctx.Err() != nil {
		return cluster.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	var all error
	for _, err := range atOnce(c.others(), func(p Peer) error { return c.call(ctx, p) }) {
		if all == nil {
			all = err
		} else if err != nil {
			all = fmt.Errorf("%w; %w", all, err)
		}
	}
	return all
}

// others returns each of the other voters once: those in this voter's log, or else all that are
// known.
func (c *Coordinator) others() (list []Peer) {
	all := c.known()
	if c.hasState() && !c.standsBy() {
		all, _ = c.configuration()
	}
	for _, p := range all {
		if p.ID != c.opts.ID && !lists(list, p.ID) {
			list = append(list, p)
		}
	}
	return list
}

func lists(list []Peer, id string) bool {
	return slices.ContainsFunc(list, func(p Peer) bool { return p.ID == id })
}

func (p Peer) place() transport.Peer {
	return transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr}
}

// atOnce calls f for all elements at the same time, so that a host that hangs delays no other.
func atOnce[T, R any](list []T, f func(T) R) []R {
	out := make([]R, len(list))
	var wg sync.WaitGroup
	for i, v := range list {
		wg.Go(func() { out[i] = f(v) })
	}
	wg.Wait()
	return out
}

// call returns why a voter answers at none of its addresses, or nil.
func (c *Coordinator) call(ctx context.Context, p Peer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	places := c.places(p.place())
	errs := atOnce(places, func(at transport.Peer) error {
		err := c.ping(ctx, at)
		if err == nil {
			cancel()
		}
		return err
	})
	if slices.Contains(errs, nil) {
		return nil
	}
	last := len(places) - 1 // the options are more recent than the log
	return absence{places[last].ID, places[last].Addr, errs[last]}
}

// ping asks for a sign of life on a new connection.
func (c *Coordinator) ping(ctx context.Context, at transport.Peer) error {
	s, err := c.dial(ctx, at)
	if err != nil {
		return err
	}
	defer s.Close()
	f := transport.Frame{Head: request{kind: askVoters, left: left(ctx, askTimeout),
		generation: c.generation()}.head()}
	if err = s.Send(ctx, f); err == nil {
		f, err = s.Recv(ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it accepts the connection and does not answer: %w", err)
	}
	if err != nil {
		return err
	}
	_, code, err := decodeAnswer(f.Head)
	if code == codeOf(ErrOtherCluster) {
		return errorOf(code, string(f.Body))
	}
	return err
}
