package backup

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// filteredCapture leaves out the records that speak of other groups, which a restored store has
// nothing to do with: shard markers, intents and decisions, and the tombstones of these.
type filteredCapture struct{ storage.Capture }

func isOfOtherGroups(r record.Record) bool {
	return record.IsSign(r.Slot, r.Key) || record.IsTxnKey(r.Slot, r.Key)
}

func (c filteredCapture) Next() (storage.Block, error) {
	return nextWithout(c.Capture, isOfOtherGroups)
}

// liveCapture leaves the tombstones out of a full capture. A restore has no use for them, and their
// keys may name a person who was erased.
type liveCapture struct{ storage.Capture }

func (c liveCapture) Horizon() cluster.LSN { return c.LSN() }

func (c liveCapture) Next() (storage.Block, error) {
	return nextWithout(c.Capture, func(r record.Record) bool { return r.Tombstone })
}

// nextWithout returns the next block that is not empty without the unwanted records.
func nextWithout(c storage.Capture, unwanted func(record.Record) bool) (storage.Block, error) {
	for {
		b, err := c.Next()
		if err == nil {
			b, err = filter(b, unwanted)
		}
		if err != nil || len(b.Data) > 0 {
			return b, err
		}
	}
}

// filter returns the block without the unwanted records. It copies only if there are any.
func filter(b storage.Block, unwanted func(record.Record) bool) (storage.Block, error) {
	var kept []byte
	from := 0 // what lies before it is in kept, or left out
	for at := 0; at < len(b.Data); {
		r, size, err := record.Decode(b.Data[at:])
		if err != nil {
			return storage.Block{}, err
		}
		if unwanted(r) {
			kept, from = append(kept, b.Data[from:at]...), at+size
			b.Entries--
		}
		at += size
	}
	if from > 0 {
		b.Data = append(kept, b.Data[from:]...)
	}
	return b, nil
}
