package backup

import (
	"io"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// leaveOutSplits keeps the traces of splits out of the file: the shards of the other parts, and the
// shard markers, which name groups that a restored store has nothing to do with.
func (b *file) leaveOutSplits(v cluster.View) {
	if v.Level < cluster.GrowthLevel {
		return
	}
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
		} else {
			b.captures[i] = unmarkedCapture{c}
		}
	}
}

// emptyCapture leaves out a whole shard.
type emptyCapture struct{ storage.Capture }

func (emptyCapture) Extent() (bytes, entries int64) { return 0, 0 }
func (emptyCapture) Next() (storage.Block, error)   { return storage.Block{}, io.EOF }

// unmarkedCapture leaves out the markers of a shard.
type unmarkedCapture struct{ storage.Capture }

func (c unmarkedCapture) Next() (storage.Block, error) {
	b, err := c.Capture.Next()
	for at := 0; err == nil && at < len(b.Data); {
		r, size, err := record.Decode(b.Data[at:])
		switch {
		case err != nil:
			return storage.Block{}, err
		case !record.IsSign(r.Slot, r.Key):
			at += size
		case size == len(b.Data):
			return c.Next()
		default: // the bytes are shared, so this is a copy
			b.Data, b.Entries = slices.Concat(b.Data[:at], b.Data[at+size:]), b.Entries-1
		}
	}
	return b, err
}
