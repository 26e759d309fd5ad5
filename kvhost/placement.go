package kvhost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
)

type rounds = kvbalance.Rounds

// balance bootstraps the cluster or joins it, and takes this host's steps until the host closes.
func (h *Host) balance() {
	o := kvbalance.Options{
		ID: h.cfg.ID, Zone: h.cfg.Zone, Name: h.cfg.Cluster, Placement: h.cfg.placement(),
		PrimaryZone: h.cfg.PrimaryZone, GoneAfter: h.cfg.GoneAfter,
		Coordinator: h.coord, Logger: h.cfg.Logger,
		Observe: func(steps []kvbalance.Step, err error) {
			kvbalance.NoteRound(h, kvbalance.Round{Steps: steps, Err: err})
		},
	}
	for _, p := range h.cfg.peers {
		o.Peers = append(o.Peers, p.ID)
	}
	o.Observe(nil, kvbalance.Run(h.life, local{h, make(chan struct{}, 1)}, o))
}

// SetCopies changes how many copies of each entry the cluster keeps. It returns once that is
// decided, and the hosts then make or drop copies. It refuses fewer than Options.Node.MinInSync.
//
// Like the other calls that change the placement, it works through any host. It waits for a
// decision for Options.Node.Patience.
func (h *Host) SetCopies(ctx context.Context, copies int) error {
	if err := h.cfg.checkCopies(copies); err != nil {
		return err
	}
	return h.place(ctx, func(p *cluster.Placement) { p.Copies = copies })
}

// SetSpread changes whether all hosts take their share. Groups that have split do not merge again.
func (h *Host) SetSpread(ctx context.Context, spread bool) error {
	return h.place(ctx, func(p *cluster.Placement) { p.Spread = spread })
}

// Pause stops moves and splits in the whole cluster, until Resume. Those that still copy are
// withdrawn. Failovers go on, but the copies and the vote of a host that is gone are not replaced.
func (h *Host) Pause(ctx context.Context) error {
	return h.place(ctx, func(p *cluster.Placement) { p.Paused = true })
}

// Resume undoes Pause.
func (h *Host) Resume(ctx context.Context) error {
	return h.place(ctx, func(p *cluster.Placement) { p.Paused = false })
}

func (h *Host) place(ctx context.Context, change func(*cluster.Placement)) error {
	return h.decide(ctx, func(v cluster.View) (cluster.Command, error) {
		c := cluster.SetPlacement{Old: v.Placement, New: v.Placement}
		change(&c.New)
		return c, nil
	})
}

// decide proposes what build makes of the view, and repeats that if the view was out of date or the
// answer is lost. It waits for a new cluster to get its placement.
func (h *Host) decide(ctx context.Context, build func(cluster.View) (cluster.Command, error)) error {
	ctx, cancel := context.WithTimeout(ctx, h.stretch(h.cfg.Node.Patience))
	defer cancel()
	if err := h.awaitAdmission(ctx); err != nil && h.life.Err() == nil {
		return alias{fmt.Errorf("%w: %w", kv.ErrNoQuorum, err), ctx.Err()}
	}
	for h.life.Err() == nil {
		err := kv.ErrNoQuorum
		if v := h.coord.View(); v.Placement.Copies != 0 {
			var c cluster.Command
			if c, err = build(v); err == nil {
				_, err = h.coord.Propose(ctx, c)
			}
			if !errors.Is(err, cluster.ErrStaleCommand) && !errors.Is(err, cluster.ErrUnavailable) {
				return voterError(err)
			}
		}
		if !sleep(ctx, 50*time.Millisecond) {
			return alias{err, ctx.Err()}
		}
	}
	return kv.ErrClosed
}

// warnOfOptions logs each placement that the host's options disagree with.
func (h *Host) warnOfOptions() {
	var last cluster.Placement
	for v := range h.coord.Watch(h.life) {
		p, o := v.Placement, h.cfg
		p.Paused = false
		if p == last || !announced(v, h.node.Status()) {
			continue
		}
		last = p
		if o.Copies != 0 && o.Copies != p.Copies || o.SplitFloor != 0 && o.SplitFloor != p.Floor ||
			o.Spread != p.Spread && o.Dir != "" {
			o.Logger.Warn("the options of this host differ from the cluster's, which apply",
				"copies", p.Copies, "spread", p.Spread, "split_floor", p.Floor)
		}
	}
}
