package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// A split gives shards to members that have them already. The primary takes these steps:
//
//  1. It puts the plan into the view, and waits until the members are ready (split_plan.go).
//  2. It holds the writes to the shards until every member in sync has the last of them.
//  3. It stops reading the shards too, and proposes the split. As with a release of slots, only the
//     view tells the outcome.
//
// The members that leave then take over the name of their new group (split_heir.go), which begins
// by a failover. Later, each group drops the shards of the other (split_drop.go).

// maxHold is the longest that a split holds writes before it proposes, however long a lease is.
const maxHold = 2500 * time.Millisecond

// errSplitLater marks the error of a try that has changed nothing, and is worth repeating.
var errSplitLater = errors.New("the group is not ready to split")

// split is the split that this primary is carrying out.
type split struct {
	op   *operator
	term *insync.Term
	plan cluster.SplitPlan
	id   cluster.GroupID    // of the new group
	view uint64             // version of a view that shows the plan
	own  *cluster.PlanSplit // nil if somebody else has made the plan
}

// Split carries out a plan in this node's group, and returns the new group once that serves.
func (op *operator) Split(
	ctx context.Context, plan cluster.SplitPlan,
) (id cluster.GroupID, err error) {
	g, err := op.groupToSplit(ctx, plan)
	switch {
	case err != nil:
	case g.Primary == op.state.Member():
		id, err = op.splitHere(ctx, g.ID, plan)
	default:
		id, err = op.forwardSplit(ctx, g, plan, 2*op.splitTimeout())
	}
	if err == nil {
		err = op.waitBorn(ctx, id)
	}
	return id, kverr.InOp("split", "", err)
}

// splitTimeout is how long a split may wait for members. By then, one that does not keep up is out
// of the in-sync set.
func (op *operator) splitTimeout() time.Duration {
	return 2 * (op.cfg.LagTimeout + op.cfg.ProposeTimeout)
}

// splitHere splits the group that this node leads. It returns when that is decided.
func (op *operator) splitHere(
	ctx context.Context, group cluster.GroupID, plan cluster.SplitPlan,
) (cluster.GroupID, error) {
	op.waitToSplit(ctx, plan)
	done, err := op.operation("split")
	if err != nil {
		return cluster.GroupID{}, err
	}
	defer done()
	s := &split{op: op, plan: plan, id: groupid.After(group)}
	err = op.soon(ctx, func() (err error) {
		s.term, err = op.termToSplit(group, plan)
		return err
	})
	if err == nil {
		err = s.announce(ctx)
	}
	if err == nil {
		err = s.run(ctx)
	}
	if err != nil {
		s.withdraw(ctx, err)
		return cluster.GroupID{}, err
	}
	op.log.Info("the group has split", "group", s.id.String(), "slots", plan.Slots.String())
	return s.id, nil
}

// termToSplit returns this node's term, if that serves all slots of the plan.
func (op *operator) termToSplit(
	group cluster.GroupID, plan cluster.SplitPlan,
) (*insync.Term, error) {
	if _, err := op.splitCommand(op.coord.View(), group, plan); err != nil {
		return nil, err
	}
	s := op.state.Serving.Load()
	if s == nil || !s.Write || s.Term.Group != group {
		return nil, fmt.Errorf("%w: this node is %v", kverr.ErrFenced,
			op.state.Load().Machine.State)
	}
	for slot := range plan.Slots.All() {
		if !s.Writable.Has(slot) {
			return nil, &kverr.OpError{Op: "split",
				Err:  fmt.Errorf("%w: slot %d is held back", kverr.ErrBusy, slot),
				Hint: "an earlier split or release has to end first; see Status"}
		}
	}
	return s.Term, nil
}

// run tries until the split is decided. Between two tries the writes go on, for a pause that
// doubles.
func (s *split) run(ctx context.Context) error {
	until := time.Now().Add(s.op.splitTimeout())
	for pause := s.op.cfg.RetryMin; ; pause *= 2 {
		err := s.waitReady(ctx, until)
		began := time.Now()
		if err == nil {
			err = s.try(ctx)
		}
		if !errors.Is(err, errSplitLater) {
			return err
		}
		pause = max(pause, time.Since(began))
		if time.Until(until) < pause {
			return &kverr.OpError{Op: "split", Err: kverr.Both(kverr.ErrBusy, err),
				Hint: "nothing has changed; try again", Heals: true}
		}
		if why := s.op.tasks.Sleep(ctx, pause); why != nil {
			return kverr.Both(err, why)
		}
	}
}

// try holds the shards back, and proposes one command for one version of the group.
func (s *split) try(ctx context.Context) error {
	op := s.op
	h := &state.Hold{Slots: s.plan.Slots, Term: s.term, Reads: true}
	op.state.Held.Add(h)
	op.drv.kick()
	defer op.drv.kick()
	defer op.state.Held.Leave(h)
	end, err := s.hold(ctx, h)
	if err != nil {
		return err
	}
	c, err := s.command(op.coord.View())
	if err != nil {
		return err
	}
	c.New, c.End = s.id, end
	v, err := op.proposeHeld(ctx, h, c, c.On)
	if err == nil && !v.Knows(s.id) {
		return kverr.Both(errSplitLater, errMovedOn)
	}
	return err
}

// hold ends this node's service of the shards. It returns an LSN that every member in sync has, and
// after which nothing is written to them.
func (s *split) hold(ctx context.Context, h *state.Hold) (cluster.LSN, error) {
	op := s.op
	budget := min(op.cfg.Lease()/2, maxHold)
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	end, err := op.endWrites(ctx, h)
	if err == nil {
		err = op.cfg.Hooks.At("split held")
	}
	if err == nil {
		op.state.Held.EndReads(h)
		op.drv.kick()
		err = op.waitHeld(ctx, h)
	}
	if err == nil {
		err = op.cfg.Hooks.At("split stopped")
	}
	if ctx.Err() != nil {
		return 0, fmt.Errorf("%w: the last writes were not confirmed within %v",
			errSplitLater, budget)
	}
	return end, err
}

// command returns the command for a view, if the split can still be carried out there.
func (s *split) command(v cluster.View) (cluster.Split, error) {
	g, now := v.Groups[s.term.Group], s.op.state.Load()
	switch {
	case now.Machine.State == replica.Closed:
		return cluster.Split{}, kverr.ErrClosed
	case g.Epoch != s.term.Epoch || now.Term != s.term || s.term.Fenced.Load():
		return cluster.Split{}, kverr.ErrFenced
	case v.Version < s.view:
		return cluster.Split{}, fmt.Errorf("%w: the view lacks the plan", errSplitLater)
	case !g.Splitting.Equal(s.plan):
		return cluster.Split{}, fmt.Errorf("%w: the plan was withdrawn", kverr.ErrConflict)
	}
	return s.op.splitCommand(v, g.ID, s.plan)
}

// waitBorn waits until a new group has a primary with a lease, and this node routes to it.
func (op *operator) waitBorn(ctx context.Context, id cluster.GroupID) error {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.splitTimeout())
	defer cancel()
	for pause := time.Millisecond; !op.isServed(ctx, id); pause = min(2*pause, op.cfg.RetryMin) {
		if err := op.tasks.Sleep(ctx, pause); err != nil {
			return &kverr.OpError{Op: "split", Heals: true,
				Err: fmt.Errorf("%w: group %s does not serve yet: %w", kverr.ErrUnconfirmed, id,
					err),
				Hint: "the split is decided; " +
					"the group serves as soon as one of its members answers"}
		}
	}
	return nil
}

func (op *operator) isServed(ctx context.Context, id cluster.GroupID) bool {
	v := op.coord.View()
	switch g := v.Groups[id]; {
	case g.Primary.IsZero() || op.state.WaitRoutes(ctx, v.Version) != nil:
		return false
	case g.Primary == op.state.Member():
		return op.state.Load().Machine.State == replica.Primary
	default:
		return op.hello(ctx, g, v.Nodes[g.Primary.Node]) == nil
	}
}
