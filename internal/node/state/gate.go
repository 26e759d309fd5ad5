package state

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage/record"
)

// Everything that appends to the log passes this gate, under the locks of the shards concerned:
// writes, expiry, and the clearing of slots before they are served. To take slots away, the driver
// first replaces Shared.Serving, and then takes each shard's lock once. From then on nothing more
// is appended for those slots. Shard markers concern shards that the group does not own. Package
// node checks those itself.

// MayAppend reports whether a term may write to the slots of all records.
func (sh *Shared) MayAppend(r *insync.Term, recs []record.Record) bool {
	if s := sh.Serving.Load(); s != nil && s.Term == r && routing.HasAll(s.Writable, recs) {
		return true
	}
	c := sh.clearing.Load()
	return c != nil && c.term == r && routing.HasAll(c.slots, recs)
}

// clearing is a set of slots that nobody owns and that a primary empties, because they will be
// added to its group.
type clearing struct {
	term  *insync.Term
	slots *routing.SlotMap
}

// ClearFor lets a term write to slots that it does not serve, until the returned function is
// called.
func (sh *Shared) ClearFor(r *insync.Term, slots cluster.SlotSet) func() {
	sh.clearing.Store(&clearing{term: r, slots: routing.NewSlotMap(slots)})
	return func() { sh.clearing.Store(nil) }
}
