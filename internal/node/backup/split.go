package backup

import (
	"io"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage"
)

// leaveOutSplits keeps the shards of the other parts of splits out of the file.
func (b *file) leaveOutSplits(v cluster.View) {
	own := v.Groups[b.sum.History.Group]
	var others cluster.SlotSet
	if !own.Birth.IsZero() {
		others = cluster.AllSlots().Minus(own.Birth.Slots)
	}
	for _, g := range v.Groups {
		if routing.ParentOf(g) == own.ID {
			others = others.Union(g.Birth.Slots)
		}
	}
	kept := b.sum.Slots
	for _, f := range v.Former {
		if f.Group == own.ID {
			kept = kept.Union(f.Slots)
		}
	}
	for i, c := range b.captures {
		if slots := cluster.Shard(i).Slots(); slots.Overlaps(others) && !slots.Overlaps(kept) {
			b.captures[i] = emptyCapture{c}
		}
	}
}

// emptyCapture leaves out a whole shard.
type emptyCapture struct{ storage.Capture }

func (emptyCapture) Extent() (bytes, entries int64) { return 0, 0 }
func (emptyCapture) Next() (storage.Block, error)   { return storage.Block{}, io.EOF }
