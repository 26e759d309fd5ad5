package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/replica"
)

// A split leaves a marker on each shard that a group gives away: first "moved"
// (storage.Signs.Note), and later "dropped" (storage.Signs.Mark). A shard with a marker is outdated
// or empty, whatever the view says. It is neither served nor adopted, until an assignment empties
// it.

// givenAway returns those of the slots whose shards are marked as dropped or moved. The marker
// "moved" does not count in the group that the shard moved to, nor wherever that group's data has
// gone since.
func (op *operator) givenAway(slots cluster.SlotSet) (out []state.GivenSlots, err error) {
	h := op.engine.Base().History
	for shard := range slots.Shards() {
		s, err := op.engine.Signs(shard)
		to := s.Mark.To
		switch {
		case err != nil:
			return nil, err
		case s.Mark.LSN != 0:
		case s.Note.LSN != 0 && passedThrough(h, s.Note.From) && !passedThrough(h, s.Note.To):
			to = s.Note.To
		default:
			continue
		}
		i := slices.IndexFunc(out, func(g state.GivenSlots) bool { return g.To == to })
		if i < 0 {
			i, out = len(out), append(out, state.GivenSlots{To: to})
		}
		out[i].Slots = out[i].Slots.Union(shard.Slots().Intersect(slots))
	}
	return out, nil
}

// passedThrough reports whether a history is that of a group, or has been.
func passedThrough(h cluster.History, id cluster.GroupID) bool {
	return h.Group == id ||
		slices.ContainsFunc(h.Reigns, func(r cluster.Reign) bool { return h.GroupOf(r) == id })
}

func unionOf(list []state.GivenSlots) (out cluster.SlotSet) {
	for _, g := range list {
		out = out.Union(g.Slots)
	}
	return out
}

// marked returns the slots that givenAway lists.
func (op *operator) marked(slots cluster.SlotSet) (cluster.SlotSet, error) {
	list, err := op.givenAway(slots)
	if err != nil {
		return cluster.SlotSet{}, request.ReadFault(err)
	}
	return unionOf(list), nil
}

// leftOver returns the free slots in which a part of a split may hold data that has no marker yet,
// and is due to be dropped. Its backups leave that data out, so it is not adopted either.
func leftOver(v cluster.View, g cluster.Group) (out cluster.SlotSet) {
	for _, f := range v.Former {
		if hasSplit(g) && f.Group != g.ID {
			out = out.Union(f.Slots)
		}
	}
	return out
}

// findBarred compares the view with the markers in the store. They disagree if the view has lost a
// split. While a store is installed, its markers cannot be read without waiting.
func (d *driver) findBarred(v cluster.View) {
	if d.m.Phase == replica.Installing {
		return
	}
	n, slots := d.n, v.Groups[d.m.Group].Slots
	var list []state.GivenSlots
	if d.m.Info().Reads >= replica.ReadStale && n.engine.Base().History.Group == d.m.Group {
		var err error
		if list, err = n.Operator.givenAway(slots); err != nil {
			n.tidied(err)
			list = []state.GivenSlots{{Slots: slots}}
		}
	}
	if len(list) > 0 && d.m.State == replica.Primary && d.ownershipKey.state != replica.Primary {
		n.log.Warn("slots are not served: they left in a split that the view has lost",
			"slots", unionOf(list).String(), "to", list[0].To.String())
	}
	n.state.Barred.Store(&list)
}

// claim is a set of slots that this primary is adding to its group. The dropper leaves their shards
// alone until the outcome is known: a command that was taken for lost may still arrive.
type claim struct {
	slots cluster.SlotSet
	on    cluster.On // no command was for a later version; zero while the call runs
}

// open returns the slots, unless the view shows the outcome. c may be nil.
func (c *claim) open(v cluster.View) cluster.SlotSet {
	if c == nil || !c.on.Group.IsZero() && state.MovedOn(v, c.on) {
		return cluster.SlotSet{}
	}
	return c.slots
}

// claimSlots adds slots to the claim.
func (op *operator) claimSlots(slots cluster.SlotSet) {
	op.claim.Store(&claim{slots: slots.Union(op.claim.Load().open(op.coord.View()))})
}

// endClaim records that nothing more is proposed for the claim.
func (op *operator) endClaim(group cluster.GroupID) {
	v := op.coord.View()
	g := v.Groups[group]
	g.ID = group // it may have ended
	op.claim.Store(&claim{slots: op.claim.Load().open(v).Minus(g.Slots), on: g.On()})
}

// clearMarked empties the shards of claimed slots that have a marker, and returns these slots. The
// caller waits until the in-sync set has that.
func (op *operator) clearMarked(
	ctx context.Context, r *insync.Term, g cluster.Group, slots cluster.SlotSet,
) (cluster.SlotSet, error) {
	if hasSplit(g) { // let the store show what the dropper wrote before the claim
		for s := range slots.Shards() {
			op.engine.Lock(s)
			op.engine.Unlock(s)
		}
		// The entry of an earlier call that has given up must be committed too.
		if err := r.Wait(ctx, op.ring.Last()); err != nil {
			return cluster.SlotSet{}, err
		}
	}
	marked, err := op.marked(slots)
	if err != nil || marked.IsEmpty() {
		return marked, err
	}
	var recs []record.Record
	for s := range marked.Shards() {
		if own := s.Slots().Intersect(g.Slots); !own.IsEmpty() {
			return marked, &kverr.OpError{Op: "assign slots",
				Err:  fmt.Errorf("%w: that would empty slots %s too", kverr.ErrInvalid, own),
				Hint: "their shard was given away; release all of it first"}
		}
		recs = append(recs, record.NewClear(s))
	}
	if err := op.engine.Reserve(0); err != nil {
		return marked, kverr.Both(kverr.ErrFull, err)
	}
	shards := routing.ShardsOf(recs)
	shards.Each(op.engine.Lock)
	lsn, err := op.Writes.ApplyLocked(r, recs, nil)
	shards.Each(op.engine.Unlock)
	op.Writes.FaultOfStore(err)
	if err != nil {
		return marked, err
	}
	return marked, r.WaitHere(ctx, lsn)
}
