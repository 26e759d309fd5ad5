package node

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

// mayAppend reports whether a reign may write to the slots of all records.
func (n *Node) mayAppend(r *insync.Term, recs []record.Record) bool {
	if s := n.serving.Load(); s != nil && s.reign == r && routing.HasAll(s.writable, recs) {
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

// clearFor lets a reign write to slots that it does not serve, until the returned function is
// called.
func (n *Node) clearFor(r *insync.Term, slots cluster.SlotSet) func() {
	n.clearing.Store(&clearing{reign: r, slots: routing.NewSlotMap(slots)})
	return func() { n.clearing.Store(nil) }
}
