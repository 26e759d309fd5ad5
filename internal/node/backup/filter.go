package backup

import (
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// filteredCapture leaves out the records that speak of other groups, which a restored store has
// nothing to do with: shard markers, intents and decisions, and the tombstones of these.
type filteredCapture struct{ storage.Capture }

func (c filteredCapture) Next() (storage.Block, error) {
	for {
		b, err := c.Capture.Next()
		if err == nil {
			b, err = filter(b)
		}
		if err != nil || len(b.Data) > 0 {
			return b, err
		}
	}
}

// filter returns the block without such records. It copies the bytes only if there are any.
func filter(b storage.Block) (storage.Block, error) {
	var kept []byte
	from := 0 // what lies before it is in kept, or left out
	for at := 0; at < len(b.Data); {
		r, size, err := record.Decode(b.Data[at:])
		if err != nil {
			return storage.Block{}, err
		}
		if record.IsSign(r.Slot, r.Key) || record.IsTxnKey(r.Slot, r.Key) {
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
