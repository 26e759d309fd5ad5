package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/replica"
)

// After a split both groups hold all shards. The old group at once marks those that it has given
// away as moved. Each group drops those of the other only when that has enough copies of its own.
// Both steps follow from the view and the store alone, so a later primary continues where an
// earlier one stopped.

// dropper writes the shard markers of one term.
type dropper struct {
	op   *operator
	term *insync.Term
	// since is when each shard was first seen as taken over. It is zero for the others.
	since [cluster.NumShards]time.Time
}

// dropShards runs a dropper whenever this node leads a part of a split, until ctx ends.
func (op *operator) dropShards(ctx context.Context) error {
	var d *dropper
	t := time.NewTimer(time.Hour) // set before each wait
	defer t.Stop()
	for {
		moved := op.state.Moved.Wait()
		var again <-chan time.Time
		s, v := op.state.Load(), op.coord.View()
		if s.Machine.State != replica.Primary || s.Term == nil ||
			!hasSplit(v.Groups[s.Term.Group]) {
			d = nil
		} else if d == nil || d.term != s.Term {
			d = &dropper{op: op, term: s.Term}
		}
		// Frames of the log name the view of the routes. By that, replicas know not to read the
		// shards.
		if d != nil && op.state.Routes.Load().Version >= v.Version && d.turn(ctx, v) {
			t.Reset(op.proposals.pace())
			again = t.C
		}
		select {
		case <-moved:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

// turn writes what is due on a view. It reports whether more may become due on the same one.
func (d *dropper) turn(ctx context.Context, v cluster.View) (more bool) {
	op, g := d.op, v.Groups[d.term.Group]
	owned := routing.NewSlotMap(g.Slots)
	changed, bytes := op.engine.Changed(), op.engine.ShardBytes()
	var recs []record.Record
	for i, since := range d.since {
		shard := cluster.Shard(i)
		d.since[i] = (time.Time{})
		if owned[i] != 0 {
			continue
		}
		markers, err := op.engine.Signs(shard)
		op.tidied(err)
		if err != nil || markers.Mark.LSN != 0 {
			continue
		}
		by, taken := takenOver(v, g.ID, shard)
		if taken = taken && (changed[i] > 0 || bytes[i] > 0); taken {
			d.since[i], more = cmp.Or(since, time.Now()), true
		}
		if to, ok := heirOf(v, g.ID, shard); ok && markers.Note.From != g.ID {
			recs = append(recs, record.NewNote(shard, g.ID, to))
		} else if taken && time.Since(d.since[i]) >= op.cfg.LagTimeout {
			recs = append(recs, record.NewMark(shard, g.ID, by))
		}
	}
	if len(recs) > 0 {
		d.letLeave(ctx, g)
		d.write(ctx, v, recs)
	}
	return more || len(recs) > 0
}

// letLeave waits a moment for the members that have left to end their links. If the marker reached
// only some of them, one of those would have the longest log, and lead in place of the preferred
// one.
func (d *dropper) letLeave(ctx context.Context, g cluster.Group) {
	left := func(s *sender.Session) bool {
		_, stays := g.Member(s.Member.Node)
		return !stays
	}
	const longest = 32 * time.Millisecond
	for pause := time.Millisecond; pause <= longest; pause *= 2 {
		if !slices.ContainsFunc(d.op.sender.Sessions(), left) ||
			d.op.tasks.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// heirOf returns the group that a shard has left with in a split of from, if that group or one that
// came out of it still owns a part of the shard.
func heirOf(v cluster.View, from cluster.GroupID, shard cluster.Shard) (cluster.GroupID, bool) {
	slots := shard.Slots()
	for _, g := range v.Groups {
		if !g.Slots.Overlaps(slots) || !g.Birth.Slots.Overlaps(slots) {
			continue
		}
		heir := g.ID
		for i := len(g.Birth.From) - 1; i >= 0; i-- {
			if g.Birth.From[i] == from {
				return heir, true
			}
			heir = g.Birth.From[i]
		}
	}
	return cluster.GroupID{}, false
}

// takenOver reports whether every owner of a shard's slots, and every last owner of its free ones,
// is another group than self, and needs no other copy. It returns one of these groups.
func takenOver(
	v cluster.View, self cluster.GroupID, shard cluster.Shard,
) (by cluster.GroupID, ok bool) {
	slots, all := shard.Slots(), true
	look := func(id cluster.GroupID, has cluster.SlotSet) {
		if has.Overlaps(slots) {
			by, all = id, all && id != self && standsAlone(v.Groups[id])
		}
	}
	for id, g := range v.Groups {
		look(id, g.Slots)
	}
	for _, f := range v.Former {
		look(f.Group, f.Slots)
	}
	return by, all && !by.IsZero()
}

// standsAlone reports whether a group serves with all its copies. Before its first own epoch, a
// member that counts may still read the log of the former group, and would find the drop there.
func standsAlone(g cluster.Group) bool {
	copies := 0
	for _, m := range g.Members {
		if m.InSync || m.IsFar() {
			copies++
		}
	}
	return !g.Primary.IsZero() && g.Transition.Kind == cluster.NoTransition &&
		copies >= g.Copies && g.Epoch > g.Birth.Epoch
}

// write appends one entry with those of the markers that are still allowed under their shards'
// locks. What fails is left for the next turn.
func (d *dropper) write(ctx context.Context, v cluster.View, recs []record.Record) {
	op := d.op
	if op.engine.Reserve(0) != nil { // a commit on a full disk would fail the node
		return
	}
	// In this order: a claim ends only when the view shows the outcome of its assignment. The
	// coordinator may be anybody's code, so it is not asked under the locks.
	c := op.claim.Load()
	if op.coord.View().Version != v.Version {
		return
	}
	shards := routing.ShardsOf(recs)
	shards.Each(op.engine.Lock)
	lsn, dropped, err := d.writeLocked(v, c, recs)
	shards.Each(op.engine.Unlock)
	op.Writes.FaultOfStore(err)
	if err == nil && !dropped.IsEmpty() {
		op.log.Info("shards that another group has taken up were dropped",
			"slots", dropped.String())
	}
	ctx, cancel := context.WithTimeout(ctx, op.cfg.InstallTimeout)
	defer cancel()
	_ = d.term.WaitHere(ctx, lsn)
}

func (d *dropper) writeLocked(
	v cluster.View, c *claim, due []record.Record,
) (lsn cluster.LSN, dropped cluster.SlotSet, err error) {
	claimed := c.open(v)
	if d.op.claim.Load() != c { // an assignment has begun or ended
		return 0, dropped, errMovedOn
	}
	var recs []record.Record
	for _, r := range due {
		slots := r.Slot.Shard().Slots()
		if claimed.Overlaps(slots) {
			continue
		}
		recs = append(recs, r)
		if r.Empties() {
			dropped = dropped.Union(slots)
		}
	}
	if len(recs) > 0 {
		lsn, err = d.op.Writes.ApplyLocked(d.term, recs, nil)
	}
	return lsn, dropped, err
}
