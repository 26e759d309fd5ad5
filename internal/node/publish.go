package node

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// publish makes the current state of the machine visible to others.
func (d *driver) publish(cause error) {
	n := d.n
	old := n.state.Load()
	s := &state.Snapshot{Machine: d.m, Term: d.term, Seal: d.seal, Cause: cause, Since: old.Since}
	if old.Machine.State != d.m.State {
		s.Since = time.Now()
	} else if cause == nil {
		s.Cause = old.Cause
	}
	d.publishServing(n.coord.View()) // first: a node that is seen in a serving state must serve
	n.state.Store(s)
	if n.disk != nil && d.term != nil {
		// When the engine reported its last commit, the term may not have been visible yet.
		d.term.CommittedHere(n.engine.Base().LSN)
	}
	n.state.Moved.Notify()
	if d.m.State != old.Machine.State {
		n.lease.Kick()
	}
}

// ownershipKey is everything that decides which slots this node serves.
type ownershipKey struct {
	version uint64
	term    *insync.Term
	fenced  bool
	state   replica.State
	held    uint64 // number of the set of slots that are held back
}

// publishServing tells readers and writers which slots this node serves.
func (d *driver) publishServing(v cluster.View) {
	n := d.n
	from := ownershipKey{
		version: v.Version, term: d.term, state: d.m.State, held: n.state.Held.Settle(v),
	}
	if d.term != nil {
		from.fenced = d.term.Fenced.Load()
	}
	if from == d.ownershipKey {
		return
	}
	if from.held != d.ownershipKey.held {
		defer n.heldChanged(from.held)
	}
	d.findBarred(v)
	d.ownershipKey = from
	var next *state.Ownership
	if d.term != nil && !from.fenced &&
		(d.m.State == replica.Primary || d.m.State == replica.Draining) {
		if g, ok := v.Groups[d.term.Group]; ok && g.Epoch == d.term.Epoch && !g.Slots.IsEmpty() {
			next = d.ownershipOf(g)
		}
	}
	old := n.state.Serving.Load()
	switch {
	case old == nil && next == nil:
		return
	case old != nil && next != nil &&
		old.Term == next.Term && old.Write == next.Write && *old.Slots == *next.Slots &&
		*old.Writable == *next.Writable:
		return
	}
	if err := n.Transactions.Load(old, next); err != nil {
		n.fault(err)
		next = nil // without its intents, a slot would take writes that must wait
	}
	n.state.Serving.Store(next)
	defer n.state.Moved.Notify()
	if old == nil {
		return
	}
	// A writer that still relies on the old slots holds the lock of its shard. Taking each lock
	// once waits for such writers. Every later writer sees the change.
	for shard, bits := range old.Writable {
		if next == nil || next.Term != old.Term || bits&^next.Writable[shard] != 0 {
			n.engine.Lock(cluster.Shard(shard))
			n.engine.Unlock(cluster.Shard(shard))
		}
	}
	n.Transactions.Unload(next)
}

// ownershipOf returns what the term serves of its group's slots.
func (d *driver) ownershipOf(g cluster.Group) *state.Ownership {
	slots := g.Slots.Minus(d.n.state.Held.Unread(d.term)).Minus(unionOf(d.n.state.BarredSlots()))
	return &state.Ownership{
		Term: d.term, Write: d.m.State == replica.Primary, Set: slots,
		Slots:    routing.NewSlotMap(slots),
		Writable: routing.NewSlotMap(slots.Minus(d.n.state.Held.Of(d.term))),
	}
}

// heldChanged wakes whatever waits for slots to be held back, or to be held back no longer. count
// is the number of the set by which the node serves now.
func (n *Node) heldChanged(count uint64) {
	n.state.Held.Obeyed.Store(count)
	n.state.Moved.Notify()
	for _, s := range n.sender.Sessions() {
		s.Kick()
	}
}

// publishView takes over the routes of a newer view.
func (d *driver) publishView(v cluster.View) {
	d.n.tellDisk(v)
	d.publishServing(v)
	d.n.changes.observe(v.Groups[d.m.Group])
	d.n.link.Observe(v.Groups[d.m.Group])
	if r := d.n.state.Routes.Load(); r.Version == v.Version {
		return
	}
	d.n.state.Routes.Store(routing.New(v))
	d.n.state.Moved.Notify()
	if d.m.State == replica.Fenced {
		d.n.lease.Kick() // whatever kept the lease from this node may have ended
	}
}
