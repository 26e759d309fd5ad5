package wire

import (
	"bytes"
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/storage"
)

// MaxDiverged is how many bytes the diverged keys of an offer may take.
const MaxDiverged = 8 << 20

// EncodeDivergence returns the body of the frame with an offer. It is empty if d is nil. Otherwise
// it has the LSN at which the histories part, and then the number and the keys of each shard, in
// ascending order.
func EncodeDivergence(d *storage.Divergence) []byte {
	if d == nil {
		return nil
	}
	var e codec.Encoder
	e.U64(uint64(d.At))
	for _, shard := range slices.Sorted(maps.Keys(d.Keys)) {
		e.U8(uint8(shard))
		e.Bytes(storage.EncodeKeys(d.Keys[shard]))
	}
	return e.B
}

// DecodeDivergence reads the body of the frame with an offer. It returns nil for an empty one. The
// result shares no memory with the frame.
func DecodeDivergence(body []byte) (*storage.Divergence, error) {
	if len(body) == 0 {
		return nil, nil
	}
	d := codec.Decoder{B: bytes.Clone(body)}
	out := &storage.Divergence{At: cluster.LSN(d.U64()), Keys: map[cluster.Shard][]storage.Key{}}
	if out.At == 0 {
		d.Fail("diverged keys without a common history")
	}
	for last := -1; len(d.B) > 0; {
		shard := cluster.Shard(d.U8())
		if int(shard) <= last {
			d.Fail("the shards of diverged keys are out of order")
		}
		last = int(shard)
		keys, err := storage.DecodeKeys(shard, d.Bytes())
		if err != nil {
			return nil, err
		}
		out.Keys[shard] = keys
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	return out, nil
}
