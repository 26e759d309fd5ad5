package state

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/record"
)

// Everything that appends to the log passes this gate, under the locks of the shards concerned:
// writes, expiry, and the clearing of slots before they are served. To take slots away, the driver
// first replaces n.serving, and then takes each shard's lock once. From then on nothing more is
// appended for those slots. Notes and marks concern shards that the group does not own, and have
// a check of their own (split_drop.go).

// MayAppend reports whether a reign may write to the slots of all records.
func (n *Shared) MayAppend(r *insync.Term, recs []record.Record) bool {
	if s := n.Serving.Load(); s != nil && s.Term == r && routing.HasAll(s.Writable, recs) {
		return true
	}
	c := n.clearing.Load()
	return c != nil && c.reign == r && routing.HasAll(c.slots, recs)
}

// clearing is a set of slots that nobody owns and that a primary empties, because they will be
// added to its group.
type clearing struct {
	reign *insync.Term
	slots *routing.SlotMap
}

// ClearFor lets a reign write to slots that it does not serve, until the returned function is
// called.
func (n *Shared) ClearFor(r *insync.Term, slots cluster.SlotSet) func() {
	n.clearing.Store(&clearing{reign: r, slots: routing.NewSlotMap(slots)})
	return func() { n.clearing.Store(nil) }
}
