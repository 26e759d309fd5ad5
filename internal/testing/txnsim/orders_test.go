//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// work is what an operator does.
type work func(context.Context) error

// order lets an operator work on the group of a request's target, beside the next faults. If that
// is not possible, it cuts a link instead. plan returns the work, or nil.
func (w *world) order(s sighting, what string, plan func(cluster.Group, *process) work) {
	g, ok := w.c.Coordinator.View().GroupOf(nodeID(s.to))
	var do work
	if ok && w.isAlive(g.Primary) {
		do = plan(g, w.hosts[indexOf(g.Primary.Node)].Load())
	}
	if do == nil || !w.ordering.CompareAndSwap(false, true) {
		w.cutLink(s)
		return
	}
	w.note("%s of %v", what, g)
	w.tasks.Go(func() {
		defer w.ordering.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		err := do(ctx)
		if w.note("%s: %v", what, err); err == nil {
			w.total.Add("orders carried out: " + what)
		}
	})
}

// replicas returns the members in sync besides the primary, in a random order.
func (w *world) replicas(g cluster.Group) (ids []string) {
	set := g.InSync()
	for _, i := range w.r.Perm(len(set)) {
		if set[i] != g.Primary {
			ids = append(ids, string(set[i].Node))
		}
	}
	return ids
}

func (w *world) handOver(s sighting) {
	w.order(s, "hand-over", func(g cluster.Group, primary *process) work {
		to := w.replicas(g)
		if len(to) == 0 {
			return nil
		}
		return func(ctx context.Context) error { return primary.HandOver(ctx, to[0]) }
	})
}

func (w *world) split(s sighting) {
	w.order(s, "split", func(g cluster.Group, primary *process) work {
		to, slots := w.replicas(g), w.half(g.Slots)
		if len(to) == 0 || slots.IsEmpty() || slots.Equal(g.Slots) {
			return nil
		}
		return func(ctx context.Context) error {
			_, err := primary.Split(ctx, slots, to[:(len(to)+1)/2])
			return err
		}
	})
}

// half returns the lower or the upper shards of some slots, with about half of the keys in use.
func (w *world) half(slots cluster.SlotSet) cluster.SlotSet {
	var used []cluster.Shard
	for _, key := range w.load.keys() {
		if slot := cluster.KeySlot([]byte(key)); slots.Has(slot) {
			used = append(used, slot.Shard())
		}
	}
	if slices.Sort(used); len(used) < 2 {
		used = slices.Collect(slots.Shards())
	}
	middle := cluster.Slot(used[len(used)/2]) * cluster.SlotsPerShard
	upper := cluster.Slots(middle, cluster.NumSlots-1)
	return pick(w.r, slots.Intersect(upper), slots.Minus(upper))
}

// move gives a group a copy on a free node, which takes the place of the primary.
func (w *world) move(s sighting) {
	w.order(s, "move", func(_ cluster.Group, primary *process) work {
		for i := range w.hosts {
			if _, member := w.c.Coordinator.View().GroupOf(nodeID(i)); member {
				continue
			}
			return func(ctx context.Context) error {
				err := w.hosts[i].Load().Replicate(ctx, primary.id)
				if err == nil {
					err = primary.HandOver(ctx, kvtest.ID(i))
				}
				if err != nil {
					return err
				}
				time.Sleep(5 * maxDelay) // the new primary begins
				return w.leave(ctx, cluster.NodeID(primary.id))
			}
		}
		return nil
	})
}

// leave takes a replica out of its group, as a planner does.
func (w *world) leave(ctx context.Context, id cluster.NodeID) error {
	w.danger.Lock()
	defer w.danger.Unlock()
	g, _ := w.c.Coordinator.View().GroupOf(id)
	m, ok := g.Member(id)
	if !ok || g.Primary.Node == id || !w.isAlive(g.Primary) {
		return errors.New("the last copy could go")
	}
	_, err := w.c.Coordinator.Propose(ctx, cluster.Leave{On: g.On(), Member: m.MemberID, Copies: 1})
	return err
}
