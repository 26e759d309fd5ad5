package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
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
	ctx, cancel := context.WithTimeout(ctx, c.stepTimeout())
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	var all error
	for _, err := range fanout.All(c.others(),
		func(p Peer) error { return c.pingAnywhere(ctx, p) }) {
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
		all = c.configuration()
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

func (p Peer) transportPeer() transport.Peer {
	return transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr}
}

// pingAnywhere returns why a voter answers at none of its addresses, or nil.
func (c *Coordinator) pingAnywhere(ctx context.Context, p Peer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addrs := c.addresses(p.transportPeer())
	errs := fanout.All(addrs, func(at transport.Peer) error {
		err := c.ping(ctx, at)
		if err == nil {
			cancel()
		}
		return err
	})
	if slices.Contains(errs, nil) {
		return nil
	}
	last := len(addrs) - 1 // the options are more recent than the log
	return absence{addrs[last].ID, addrs[last].Addr, errs[last]}
}

// ping asks for a sign of life on a new connection.
func (c *Coordinator) ping(ctx context.Context, at transport.Peer) error {
	s, err := c.dial(ctx, at)
	if err != nil {
		return err
	}
	defer s.Close()
	f := transport.Frame{Head: wire.Request{Kind: wire.AskVoters,
		Timeout:    wire.TimeLeft(ctx, wire.DefaultTimeout),
		Generation: c.generation()}.Head()}
	if err = s.Send(ctx, f); err == nil {
		f, err = s.Recv(ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it accepts the connection and does not answer: %w", err)
	}
	if err != nil {
		return err
	}
	_, code, err := wire.DecodeAnswer(f.Head)
	if code == wire.CodeOf(ErrOtherCluster) {
		return wire.ErrorOf(code, string(f.Body))
	}
	return err
}
