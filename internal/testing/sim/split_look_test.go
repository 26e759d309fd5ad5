//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// What must hold at every moment of a run with splits.

// holding is a group's copy of a slot.
type holding struct {
	group cluster.GroupID
	slot  cluster.Slot
}

// written is the last change of a key in each shard, since the node began to lead.
type written struct {
	mu   sync.Mutex
	last [cluster.NumShards]cluster.LSN
}

func (x *written) note(lsn cluster.LSN, recs []record.Record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range recs {
		if !record.IsSign(r.Slot, r.Key) {
			x.last[r.Slot.Shard()] = lsn
		}
	}
}

func (x *written) forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	clear(x.last[:])
}

func (x *written) in(slots cluster.SlotSet) (last cluster.LSN) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for s := range slots.Shards() {
		last = max(last, x.last[s])
	}
	return last
}

// traceGroups notes the groups that a view has changed.
func (w *trial) traceGroups(v cluster.View) {
	w.growth.see(v)
	for id, g := range v.Groups {
		was := w.growth.traced[id]
		if was == g.On() {
			continue
		}
		if w.growth.traced[id] = g.On(); g.Epoch > max(was.Epoch, g.Birth.Epoch) {
			w.reigns++
		}
		w.trace.add("view %d: %s [%s] copies %d, born at %d, plan %v",
			v.Version, describe(g), g.Slots, g.Copies, g.Birth.End, g.Splitting)
	}
	if free := v.Unowned().Intersect(mainSlots()); !free.IsEmpty() {
		w.fail("in view %d nobody has slots %s", v.Version, free)
	}
}

// see notes which copies a view makes surplus.
func (x *growth) see(v cluster.View) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.seen[v.Version] {
		return
	}
	x.seen[v.Version] = true
	for _, l := range x.samples {
		slot := cluster.KeySlot(l.key)
		g, _ := v.Owner(slot)
		if g.Primary.IsZero() || g.Transition.Kind != cluster.NoTransition ||
			len(g.InSync()) < g.Copies {
			continue
		}
		for id := range v.Groups {
			if h := (holding{id, slot}); id != g.ID && x.surplus[h].IsZero() {
				x.surplus[h] = time.Now()
			}
		}
	}
}

// mayDrop reports whether the group, or one that it came out of, may have dropped a slot by now.
// It asks for half of the wait only, since a node may see a view before the simulation does.
func (x *growth) mayDrop(g cluster.Group, slot cluster.Slot) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, id := range append([]cluster.GroupID{g.ID}, g.Birth.From...) {
		if since, ok := x.surplus[holding{id, slot}]; ok && time.Since(since) >= lagTimeout/2 {
			return !g.Slots.Has(slot)
		}
	}
	return false
}

// lookAtShards checks each member in sync.
func (w *trial) lookAtShards() {
	for _, h := range w.hosts {
		n := h.awake()
		if n == nil || w.t.Failed() {
			continue
		}
		if w.growth.see(n.View()); w.lookAtMember(h, n, w.newest()) == nil {
			continue
		}
		// Look again. It counts only if the node is what the view says, and nothing changes
		// meanwhile.
		v, s := w.newest(), n.Status()
		err := w.lookAtMember(h, n, v)
		if err != nil && v.Nodes[nodeID(h.i)].Store == s.StoreID &&
			w.newest().Version == v.Version &&
			n.Status().Transitions == s.Transitions {
			w.fail("%s %v", s.ID, err)
		}
	}
}

func (w *trial) lookAtMember(h *host, n *kv.Node, v cluster.View) error {
	g, _ := v.GroupOf(nodeID(h.i))
	if m, _ := g.Member(nodeID(h.i)); !m.InSync {
		return nil
	}
	for _, l := range w.growth.samples {
		if slot := cluster.KeySlot(l.key); !w.growth.mayDrop(g, slot) && lacks(n, l.key) {
			return fmt.Errorf("has dropped slot %d, which is still needed", slot)
		}
	}
	if g.Primary.Node != nodeID(h.i) {
		return nil
	}
	return w.lookAtGiver(h, n, v, g)
}

// lacks reports whether a node's own store is known not to have a key.
func lacks(n *kv.Node, key []byte) bool {
	_, err := n.Get(context.Background(), key, kv.EarlierData())
	return errors.Is(err, kv.ErrNotFound)
}

// lookAtGiver checks that a primary neither changes nor serves what its group has given away.
func (w *trial) lookAtGiver(h *host, n *kv.Node, v cluster.View, g cluster.Group) error {
	for _, born := range v.Groups {
		b := born.Birth
		if b.IsZero() || b.From[len(b.From)-1] != g.ID {
			continue
		}
		if last := h.store.written.in(b.Slots.Intersect(mainSlots())); last > b.End {
			return fmt.Errorf("has written record %d to shards that ended at %d", last, b.End)
		}
	}
	unheard := n.View().Groups[g.ID].Slots.Minus(g.Slots)
	for _, l := range w.growth.samples {
		if slot := cluster.KeySlot(l.key); unheard.Has(slot) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
			_, err := n.Get(ctx, l.key, kv.LocalOnly())
			if cancel(); err == nil {
				return fmt.Errorf("serves slot %d, which is another group's", slot)
			}
			break
		}
	}
	return nil
}

// lookAtSeal checks that a member answers the first failover of a group under that group's name.
func (w *trial) lookAtSeal(h *host, b cluster.Beat) {
	if b.Group.IsZero() || b.Sealed.Transition != cluster.TransitionID(b.Group) {
		return
	}
	name := (*h.store.engine.Load()).Base().History.Group
	if g := w.newest().Groups[b.Group]; g.Epoch == g.Birth.Epoch && name != g.ID &&
		g.Continues(name) {
		w.fail("%s has sealed itself in group %.6v, and its store is of %.6v", h.id(), g.ID, name)
	}
}
