package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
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
func (n *Node) ReleaseSlots(ctx context.Context, slots cluster.SlotSet) error {
	done, err := n.operation("release slots")
	if err != nil {
		return err
	}
	defer done()
	s := n.state.Load()
	if s.machine.State != replica.Primary || s.reign == nil {
		return &kverr.OpError{Op: "release slots",
			Err:  fmt.Errorf("%w: this node is %v", kverr.ErrInvalid, s.machine.State),
			Hint: "release them on their primary"}
	}
	// A caller may name more slots than the group has, such as all. Only a wrong node is refused.
	v := n.coord.View()
	other := slots.Minus(v.Groups[s.reign.Group].Slots).Minus(v.Unowned())
	if !other.IsEmpty() && other.Equal(slots) {
		return &kverr.OpError{Op: "release slots",
			Err:  fmt.Errorf("%w: another group holds slots %s", kverr.ErrInvalid, other),
			Hint: "release them on their primary"}
	}
	h := &held{slots: slots, reign: s.reign}
	n.held.add(h)
	n.drv.kick()
	err = n.release(ctx, h)
	n.held.leave(h)
	n.drv.kick()
	return kverr.InOp("release slots", "", err)
}

func (n *Node) release(ctx context.Context, h *held) error {
	end, err := n.holdBack(ctx, h)
	if err != nil {
		return err
	}
	for v := n.coord.View(); ; {
		g, ok := v.Groups[h.reign.Group]
		switch {
		case !ok || !g.Slots.Overlaps(h.slots):
			ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.ProposeTimeout)
			defer cancel()
			_ = n.waitRoutes(ctx, v.Version) // best effort: the release is decided
			return nil
		case g.Epoch != h.reign.Epoch:
			return kverr.ErrFenced
		}
		c := cluster.ReleaseSlots{On: g.On(), Slots: h.slots}
		if v.Level >= 1 {
			c.End = end
		}
		if _, err := v.Apply(c); err != nil {
			return err // refused on this version, and the command is for no other
		}
		if v, err = n.proposeHeld(ctx, h, c, c.On); err != nil {
			return err
		}
	}
}

// holdBack is endWrites for a release.
func (n *Node) holdBack(ctx context.Context, h *held) (cluster.LSN, error) {
	// By then, a member that does not keep up is out of the set.
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.LagTimeout+n.cfg.ProposeTimeout)
	defer cancel()
	end, err := n.endWrites(ctx, h)
	if err != nil && errors.Is(err, ctx.Err()) {
		return 0, &kverr.OpError{Op: "release slots", Err: err,
			Hint: "nothing has changed; try again", Heals: true}
	}
	return end, err
}

// waitHeld waits until the driver has obeyed the last change of h.
func (n *Node) waitHeld(ctx context.Context, h *held) error {
	return n.waitState(ctx, func(*snapshot) bool { return n.held.obeyed.Load() >= h.since })
}

// endWrites waits until nothing more is written to the slots, and until every member in sync has
// the last record that was assigned before. It returns the LSN of that record.
func (n *Node) endWrites(ctx context.Context, h *held) (cluster.LSN, error) {
	if err := n.waitHeld(ctx, h); err != nil {
		return 0, err
	}
	// A writer that has already checked the slots still holds its shard's lock. Taking each lock
	// once waits for those writers.
	for s := range h.slots.Shards() {
		n.engine.Lock(s)
		n.engine.Unlock(s)
	}
	end := n.ring.Last() // not the commit point: later records are on their way to the replicas
	switch err := h.reign.Wait(ctx, end); {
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
func (n *Node) proposeHeld(
	ctx context.Context, h *held, c cluster.Command, on cluster.On,
) (cluster.View, error) {
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.ProposeTimeout)
	defer cancel()
	n.held.try(h, c, on, false)
	v, err := n.coord.Propose(ctx, c)
	if err == nil {
		return v, nil
	}
	n.held.try(h, c, on, true)
	n.drv.kick()
	werr := n.waitView(ctx, func(v cluster.View) bool { return movedOn(v, on) })
	switch {
	case werr == nil:
		return n.coord.View(), nil
	case errors.Is(err, cluster.ErrUnavailable):
		return v, fmt.Errorf("%w: %w: %w", kverr.ErrUnconfirmed, kverr.ErrNoQuorum, err)
	}
	return v, kverr.Both(kverr.ErrUnconfirmed, err)
}

// movedOn reports whether a view shows a later version of a group than the one that a command is
// for.
func movedOn(v cluster.View, on cluster.On) bool {
	g, ok := v.Groups[on.Group]
	return !ok || g.Epoch > on.Epoch || g.Version > on.Version
}

// held is a set of slots that a reign holds back for one release or split. Two may concern the same
// slots. Each ends by itself.
type held struct {
	slots cluster.SlotSet
	reign *insync.Term
	since uint64 // count of the heldSet after the last change of this item; for the caller

	// The mutex of the heldSet guards the fields below.
	reads  bool            // only writes are held so far
	cmd    cluster.Command // the present try; nil before the first one
	on     cluster.On      // of cmd
	repeat bool            // the answer did not tell the outcome
	// left: the caller no longer waits. Once the outcome is known, the slots are not held any more.
	left bool
}

// heldSet contains everything that a node holds back.
type heldSet struct {
	mu    sync.Mutex
	items []*held
	count uint64 // rises with each change of items
	known uint64 // version of the view that decided the last entry that was removed

	obeyed atomic.Uint64 // the count by which the node serves
}

// any reports whether some slots are held back that another group may own by now.
func (s *heldSet) any() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.items, func(h *held) bool { return !h.reads })
}

// settledBy returns the version of the last view by which settle has removed an entry. The node
// already serves by that view. Its routes may be of an older one for a moment.
func (s *heldSet) settledBy() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

func (s *heldSet) add(h *held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items = append(s.items, h)
	s.count++
	h.since = s.count
}

// endReads holds back the reads of h too.
func (s *heldSet) endReads(h *held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	h.reads, h.since = false, s.count
}

func (s *heldSet) try(h *held, c cluster.Command, on cluster.On, repeat bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.cmd, h.on, h.repeat = c, on, repeat
}

func (s *heldSet) leave(h *held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.left = true
}

// settle removes the entries that a view has decided and whose callers no longer wait. It returns a
// number that differs whenever the set does. Only the driver calls it, with the view by which it
// serves: the driver may not have seen a view yet that others know.
func (s *heldSet) settle(v cluster.View) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.items)
	s.items = slices.DeleteFunc(s.items, func(h *held) bool { return h.left && (h.cmd == nil || movedOn(v, h.on)) })
	if len(s.items) != before {
		s.count++
		s.known = v.Version
	}
	return s.count
}

// of returns the slots that a reign holds back.
func (s *heldSet) of(r *insync.Term) (out cluster.SlotSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.items {
		if h.reign == r {
			out = out.Union(h.slots)
		}
	}
	return out
}

// unread returns those of them that are not read either.
func (s *heldSet) unread(r *insync.Term) (out cluster.SlotSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.items {
		if h.reign == r && !h.reads {
			out = out.Union(h.slots)
		}
	}
	return out
}

// open returns the commands whose outcome neither the view nor an answer has shown.
func (s *heldSet) open(v cluster.View) (out []wanted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.items {
		if h.repeat && !movedOn(v, h.on) {
			out = append(out, wanted{cmd: h.cmd})
		}
	}
	return out
}
