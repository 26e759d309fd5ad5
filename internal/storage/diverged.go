package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/storage/record"
)

// Divergence lists the keys that a replica has changed after its history parted from the primary's.
//
// With this list a shard can be reverted instead of being copied. The primary sends a delta above
// At, which also has its records of the listed keys, however old they are (CaptureRequest.Also).
// The install removes the listed keys from the base, and then applies that delta. So a listed key
// that the primary does not have needs no message.
type Divergence struct {
	// At is the end of the history that the replica and the primary have in common.
	At cluster.LSN
	// Keys has all diverged keys of each shard that can be reverted. A shard's list may be empty,
	// because the LSN of its last change is only an upper bound.
	Keys map[cluster.Shard][]Key
}

// Of returns the diverged keys of a shard. It returns false if the shard is not listed, or if the
// list was made for histories that part at another LSN. d may be nil.
func (d *Divergence) Of(shard cluster.Shard, at cluster.LSN) ([]Key, bool) {
	if d == nil || d.At != at {
		return nil, false
	}
	keys, ok := d.Keys[shard]
	return keys, ok
}

// keyOverhead is the most that EncodeKeys adds to a key: a byte for the slot, and the length.
const keyOverhead = 1 + 3

// KeysAbove returns the keys of a shard's entries and tombstones above an LSN, which must not be
// zero. size is the most that EncodeKeys makes of them. It calls progress now and then while it
// reads.
//
// The error is ErrHorizon if the shard may have lost such a record, and ErrTooMuch if size would
// exceed limit.
func KeysAbove(
	ctx context.Context, e Engine, shard cluster.Shard, lsn cluster.LSN, limit int, progress func(),
) (keys []Key, size int, err error) {
	c, err := e.Capture(shard, CaptureRequest{Above: lsn, Done: ctx.Done()})
	if err != nil {
		return nil, 0, err
	}
	defer c.Close()
	if slow, ok := c.(SlowCapture); ok {
		slow.OnProgress(progress)
	}
	for ctx.Err() == nil {
		b, err := c.Next()
		if errors.Is(err, io.EOF) {
			return keys, size, nil
		}
		if err != nil {
			return nil, 0, err
		}
		progress()
		for data := b.Data; len(data) > 0; {
			r, n := record.Trusted(data)
			data = data[n:]
			size += keyOverhead + len(r.Key)
			if size > limit {
				return nil, 0, fmt.Errorf("%w: the keys take over %d bytes", ErrTooMuch, limit)
			}
			keys = append(keys, Key{Slot: r.Slot, Key: slices.Clone(r.Key)})
		}
	}
	return nil, 0, ctx.Err()
}

// EncodeKeys encodes keys of one shard, for an offer or a staging file. Each is a byte with the
// number of its slot within the shard, its length as a varint, and its bytes.
func EncodeKeys(keys []Key) []byte {
	var e codec.Encoder
	for _, k := range keys {
		e.U8(uint8(k.Slot % cluster.SlotsPerShard))
		e.Bytes(k.Key)
	}
	return e.B
}

// DecodeKeys decodes what EncodeKeys has made of keys of the shard. The keys share the memory of b.
// Errors match codec.ErrMalformed.
func DecodeKeys(shard cluster.Shard, b []byte) ([]Key, error) {
	var keys []Key
	d := codec.Decoder{B: b}
	for len(d.B) > 0 {
		slot := cluster.Slot(d.U8())
		key := d.Bytes()
		if slot >= cluster.SlotsPerShard || len(key) == 0 || len(key) > record.MaxKey {
			d.Fail("a key that no shard can hold")
		}
		keys = append(keys, Key{Slot: cluster.Slot(shard)*cluster.SlotsPerShard + slot, Key: key})
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	return keys, nil
}
