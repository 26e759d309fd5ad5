package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/node/state"
)

// groupToSplit returns this node's group, if the plan fits it.
func (op *operator) groupToSplit(
	ctx context.Context, p cluster.SplitPlan,
) (g cluster.Group, err error) {
	if op.tasks.Context().Err() != nil {
		return g, kverr.ErrClosed
	}
	if op.cfg.Transport == nil {
		return g, fmt.Errorf("%w: a node without a transport has no replicas", kverr.ErrInvalid)
	}
	err = op.soon(ctx, func() error {
		v, listed := op.coord.View(), false
		if g, _, listed = routing.Membership(v, op.state.Member()); !listed {
			return fmt.Errorf("%w: this node belongs to no group", kverr.ErrInvalid)
		}
		_, err := op.splitCommand(v, g.ID, p)
		return err
	})
	return g, cmp.Or(err, ctx.Err())
}

// soon returns the error of check if that lasts for a lease, or cannot pass. The caller of a
// command may know a later view than this node does.
func (op *operator) soon(ctx context.Context, check func() error) (err error) {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.Lease())
	defer cancel()
	_ = op.state.Wait(ctx, func(*state.Snapshot) bool {
		err = check()
		return err == nil || errors.Is(err, cluster.ErrInvalid)
	})
	return err
}

// splitCommand returns the command, without its End, that would carry out a plan on a view.
func (op *operator) splitCommand(
	v cluster.View, group cluster.GroupID, p cluster.SplitPlan,
) (c cluster.Split, err error) {
	g := v.Groups[group]
	switch {
	case p.IsZero():
		return c, fmt.Errorf("%w: no slots and no members (%w)", kverr.ErrInvalid,
			cluster.ErrInvalid)
	case !g.Splitting.IsZero() && !g.Splitting.Equal(p):
		return c, &kverr.OpError{Op: "split",
			Err: fmt.Errorf("%w: slots %s are to leave with %q",
				kverr.ErrBusy, g.Splitting.Slots, g.Splitting.To),
			Hint: "carry out that split, or withdraw it by cluster.PlanSplit"}
	case g.Primary.IsZero() || g.Transition.Kind != cluster.NoTransition:
		return c, fmt.Errorf("%w: the group is changing its primary", kverr.ErrFenced)
	}
	if v, err = v.Apply(cluster.PlanSplit{On: g.On(), Plan: p}); err != nil {
		return c, kverr.Both(kverr.ErrInvalid, err)
	}
	smaller := min(len(p.To), len(g.InSync())-len(p.To))
	c = cluster.Split{On: v.Groups[group].On(), By: g.Primary, Plan: p, New: cluster.NewGroupID(),
		Copies: max(smaller, op.cfg.Need(), 1)}
	if _, err = v.Apply(c); err != nil {
		return c, &kverr.OpError{Op: "split", Err: kverr.Both(kverr.ErrInvalid, err),
			Hint: "Status lists the replicas in sync; each part needs MinInSync members"}
	}
	return c, nil
}

// announce puts the plan into the view, unless it stands there.
func (s *split) announce(ctx context.Context) error {
	op := s.op
	if old := op.failedPlan.Load(); old != nil && old.Plan.Equal(s.plan) {
		s.own = op.failedPlan.Swap(nil)
	}
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
	defer cancel()
	v, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g := v.Groups[s.term.Group]
		if g.Epoch != s.term.Epoch {
			return nil, kverr.ErrFenced
		}
		if _, err := op.splitCommand(v, g.ID, s.plan); err != nil || g.Splitting.Equal(s.plan) {
			return nil, err
		}
		s.own = &cluster.PlanSplit{On: g.On(), Plan: s.plan}
		return *s.own, nil
	})
	if err != nil {
		// a plan alone splits nothing
		return cmp.Or(kverr.Without(err, kverr.ErrUnconfirmed), kverr.ErrNoQuorum)
	}
	s.view = v.Version
	return op.cfg.Hooks.At("split planned")
}

// withdraw takes back a plan of this node's own, after the split has failed with err. If the caller
// cannot wait for that, proposals goes on asking.
func (s *split) withdraw(ctx context.Context, err error) {
	if s.own == nil {
		return
	}
	op := s.op
	op.failedPlan.Store(s.own)
	op.drv.kick()
	if errors.Is(err, kverr.ErrUnconfirmed) {
		return
	}
	_ = op.soon(ctx, func() error {
		if op.withdrawal(op.coord.View()) != nil {
			return kverr.ErrBusy
		}
		return nil
	})
}

// withdrawal returns the proposal that takes the plan of a failed split out of the view, if any.
func (op *operator) withdrawal(v cluster.View) []wanted {
	p := op.failedPlan.Load()
	if p == nil {
		return nil
	}
	if g := v.Groups[p.Group]; g.Splitting.Equal(p.Plan) {
		return []wanted{{cmd: cluster.PlanSplit{On: g.On()}}}
	}
	if state.MovedOn(v, p.On) { // until then, the plan may still arrive
		op.failedPlan.CompareAndSwap(p, nil)
	}
	return nil
}

// waitReady waits until writes can be expected to be held only for a moment. It polls, because an
// event for each acknowledgement would cost every write something.
func (s *split) waitReady(ctx context.Context, until time.Time) error {
	for pause := time.Millisecond; ; pause = min(2*pause, s.op.cfg.RetryMin) {
		err := s.ready()
		if !errors.Is(err, errSplitLater) || time.Now().After(until) ||
			s.op.tasks.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// ready returns nil if every member in sync is within a frame of the log's end, and those that are
// to leave know the plan. One that hears of no views would be left out of the new group's first
// set.
func (s *split) ready() error {
	v := s.op.coord.View()
	if _, err := s.command(v); err != nil {
		return err
	}
	links := s.op.sender.Sessions()
	for _, m := range v.Groups[s.term.Group].InSync() {
		i := slices.IndexFunc(links, func(l *sender.Session) bool { return l.Member == m })
		switch {
		case m == s.term.Self:
		case i < 0 || !links[i].CaughtUp() || s.term.IsGone(m):
			return fmt.Errorf("%w: %q has no link to the primary", errSplitLater, m.Node)
		case slices.Contains(s.plan.To, m.Node) && links[i].KnownView() < s.view:
			return fmt.Errorf("%w: %q has not heard of the plan", errSplitLater, m.Node)
		case s.op.ring.Distance(s.term.Position(m)) > sender.FrameBytes:
			return fmt.Errorf("%w: %q is behind", errSplitLater, m.Node)
		}
	}
	return nil
}

// showPlan lets a replica tell its primary which view it knows, while a split is planned.
func (d *driver) showPlan(v cluster.View) {
	a := d.attempt
	if a != nil && !v.Groups[a.Group].Splitting.IsZero() {
		a.ShowView(v.Version)
	}
}
