//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

var errRisky = errors.New("the last copy could go")

// orderMove moves a copy of a group to a free node. If there is none, another group gives one up.
// Half of the nodes are not emptied in between: they bring the data of a related group along.
func (w *trial) orderMove(n int, r *rand.Rand) {
	g, v := w.someGroup(r), w.newest()
	from, empty := w.hostOf(pick(r, g.Members...).Node), r.IntN(2) == 0
	var to *host
	for _, i := range r.Perm(len(w.hosts)) {
		home, member := v.GroupOf(nodeID(i))
		if !member || to == nil && home.ID != g.ID && len(home.Members) > max(1, w.plan.minInSync) {
			to = w.hosts[i]
		}
	}
	if to == nil || !to.ordered.CompareAndSwap(false, true) {
		return
	}
	what := fmt.Sprintf("%.6v from %s to %s, emptied: %v", g.ID, from.id(), to.id(), empty)
	w.operate(n, r, "move", what, func(ctx context.Context) error {
		defer to.ordered.Store(false)
		if err := w.takeAway(ctx, to); err != nil {
			return err
		}
		if err := w.addCopy(ctx, to, g.ID, empty); err != nil {
			return err
		}
		err := w.takeAway(ctx, from)
		if err == nil {
			w.growth.moves.Add(1)
		}
		return err
	})
}

// addCopy lets a node that has left its group follow another one.
func (w *trial) addCopy(ctx context.Context, h *host, id cluster.GroupID, empty bool) error {
	n, version := h.node.Load(), w.newest().Version
	if n == nil {
		return errPlanned
	}
	err := n.Wait(ctx, func(s kv.Status) bool {
		return s.View >= version && s.State == replica.Unassigned
	})
	if err == nil && empty {
		err = n.Reset(ctx)
	}
	if err != nil {
		return err
	}
	return n.Replicate(ctx, string(w.newest().Groups[id].Primary.Node))
}

// takeAway ends a node's membership as a planner does: by a Leave that names the copies that stay.
func (w *trial) takeAway(ctx context.Context, h *host) error {
	id := nodeID(h.i)
	if g, _ := w.newest().GroupOf(id); g.Primary.Node == id {
		n := h.node.Load()
		if n == nil {
			return errPlanned
		}
		if err := n.HandOver(ctx, ""); err != nil {
			return err
		}
	}
	g, ok := w.newest().GroupOf(id)
	if !ok {
		return nil
	}
	if !w.mayLeave(h, g.On()) {
		return errRisky
	}
	m, _ := g.Member(id)
	err := w.propose(ctx,
		cluster.Leave{On: g.On(), Member: m.MemberID, Copies: max(1, w.plan.minInSync)})
	delay(ctx, time.Millisecond)
	return err
}

// mayLeave reports whether another member has everything. The view alone cannot tell, since it
// may still count the dead. From then on the nemesis does not rely on this one.
func (w *trial) mayLeave(h *host, on cluster.On) bool {
	select {
	case w.danger <- struct{}{}:
		defer func() { <-w.danger }()
	default:
		return false
	}
	heir, ok := w.sibling(h.i)
	if ok {
		w.noteHeir(heir)
		h.leaving.Store(&on)
	}
	return ok
}

// sibling is trial.holder for several groups. It is not about to leave, and a planned split would
// not part it from i. A node in no group needs none.
//
// In a group that has not had a primary yet, a sibling may be left out of the first set. It still
// has everything, if i dies before it leads.
func (w *trial) sibling(i int) (cluster.MemberID, bool) {
	g, ok := w.newest().GroupOf(nodeID(i))
	if !ok || g.Transition.Kind != cluster.NoTransition && g.Epoch != g.Birth.Epoch {
		return cluster.MemberID{}, !ok
	}
	goes := func(id cluster.NodeID) bool { return slices.Contains(g.Splitting.To, id) }
	for _, m := range g.InSync() {
		h := w.hostOf(m.Node)
		n, on := h.awake(), h.leaving.Load()
		if h.i == i || n == nil || h.store.broken.Load() || on != nil && *on == g.On() ||
			goes(m.Node) != goes(nodeID(i)) {
			continue
		}
		if s := n.Status(); s.StoreID == m.Store && g.Continues(s.Group) &&
			s.State != replica.Failed {
			return m, true
		}
	}
	return cluster.MemberID{}, false
}

// noteHeir records who may be promoted by force if nobody else is left in its group.
func (w *trial) noteHeir(m cluster.MemberID) {
	if g, ok := w.newest().GroupOf(m.Node); ok {
		w.growth.heirs[g.ID] = m
	}
}
