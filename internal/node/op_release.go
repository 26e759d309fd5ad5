package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// A release of slots always ends, whatever happens to its messages. First the primary holds the
// slots back: it no longer serves them, so nothing more is written to them. Then it reads the last
// LSN that was assigned, and waits until every member in sync has that record. Only then does it
// propose the release.
//
// One try is one command for one version of the group. It is never built anew. proposals repeats it
// as it is until the view shows a later version of the group. By then the command was decided or is
// refused for ever, and the node goes by that view. No answer, refusal or timer can show this,
// because a command that was taken for lost may still arrive.

// ReleaseSlots gives up slots of this primary, so that nobody owns them. Their data stays, but is
// not served. If the error matches ErrUnconfirmed, the outcome is unknown. The node then keeps
// asking, and does not serve the slots until it knows.
func (op *operator) ReleaseSlots(ctx context.Context, slots cluster.SlotSet) error {
	done, err := op.operation("release slots")
	if err != nil {
		return err
	}
	defer done()
	s := op.state.Load()
	if s.Machine.State != replica.Primary || s.Term == nil {
		return &kverr.OpError{Op: "release slots",
			Err:  fmt.Errorf("%w: this node is %v", kverr.ErrInvalid, s.Machine.State),
			Hint: "release them on their primary"}
	}
	// A caller may name more slots than the group has, such as all. Only a wrong node is refused.
	v := op.coord.View()
	other := slots.Minus(v.Groups[s.Term.Group].Slots).Minus(v.Unowned())
	if !other.IsEmpty() && other.Equal(slots) {
		return &kverr.OpError{Op: "release slots",
			Err:  fmt.Errorf("%w: another group holds slots %s", kverr.ErrInvalid, other),
			Hint: "release them on their primary"}
	}
	h := &state.Hold{Slots: slots, Term: s.Term}
	op.state.Held.Add(h)
	op.drv.kick()
	err = op.release(ctx, h)
	op.state.Held.Leave(h)
	op.drv.kick()
	return kverr.InOp("release slots", "", err)
}

func (op *operator) release(ctx context.Context, h *state.Hold) error {
	end, err := op.holdBack(ctx, h)
	if err != nil {
		return err
	}
	for v := op.coord.View(); ; {
		g, ok := v.Groups[h.Term.Group]
		switch {
		case !ok || !g.Slots.Overlaps(h.Slots):
			ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
			defer cancel()
			_ = op.state.WaitRoutes(ctx, v.Version) // best effort: the release is decided
			return nil
		case g.Epoch != h.Term.Epoch:
			return kverr.ErrFenced
		}
		c := cluster.ReleaseSlots{On: g.On(), Slots: h.Slots, End: end}
		if _, err := v.Apply(c); err != nil {
			return err // refused on this version, and the command is for no other
		}
		if v, err = op.proposeHeld(ctx, h, c, c.On); err != nil {
			return err
		}
	}
}

// holdBack is endWrites for a release.
func (op *operator) holdBack(ctx context.Context, h *state.Hold) (cluster.LSN, error) {
	// By then, a member that does not keep up is out of the set.
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.LagTimeout+op.cfg.ProposeTimeout)
	defer cancel()
	end, err := op.endWrites(ctx, h)
	if err != nil && errors.Is(err, ctx.Err()) {
		return 0, &kverr.OpError{Op: "release slots", Err: err,
			Hint: "nothing has changed; try again", Heals: true}
	}
	return end, err
}

// waitHeld waits until the driver has obeyed the last change of h.
func (op *operator) waitHeld(ctx context.Context, h *state.Hold) error {
	return op.state.Wait(ctx, func(*state.Snapshot) bool {
		return op.state.Held.Obeyed.Load() >= h.Since
	})
}

// endWrites waits until nothing more is written to the slots, and until every member in sync has
// the last record that was assigned before. It returns the LSN of that record.
func (op *operator) endWrites(ctx context.Context, h *state.Hold) (cluster.LSN, error) {
	if err := op.waitHeld(ctx, h); err != nil {
		return 0, err
	}
	// A writer that has already checked the slots still holds its shard's lock. Taking each lock
	// once waits for those writers.
	for s := range h.Slots.Shards() {
		op.engine.Lock(s)
		op.engine.Unlock(s)
	}
	end := op.ring.Last() // not the commit point: later records are on their way to the replicas
	switch err := h.Term.Wait(ctx, end); {
	case err == nil:
		return end, nil
	case errors.Is(err, kverr.ErrFenced):
		return 0, kverr.ErrFenced
	default: // nothing was proposed, so the outcome is known
		return 0, fmt.Errorf("a member in sync does not have the last records yet: %w", ctx.Err())
	}
}

// proposeHeld proposes a command. It returns a view in which the command was decided or is refused
// for ever.
func (op *operator) proposeHeld(
	ctx context.Context, h *state.Hold, c cluster.Command, on cluster.On,
) (cluster.View, error) {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
	defer cancel()
	op.state.Held.Try(h, c, on, false)
	v, err := op.coord.Propose(ctx, c)
	if err == nil {
		return v, nil
	}
	op.state.Held.Try(h, c, on, true)
	op.drv.kick()
	werr := op.state.WaitView(ctx, func(v cluster.View) bool { return state.MovedOn(v, on) })
	switch {
	case werr == nil:
		return op.coord.View(), nil
	case errors.Is(err, cluster.ErrUnavailable):
		return v, fmt.Errorf("%w: %w: %w", kverr.ErrUnconfirmed, kverr.ErrNoQuorum, err)
	}
	return v, kverr.Both(kverr.ErrUnconfirmed, err)
}
