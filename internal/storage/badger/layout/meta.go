package layout

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
)

// Keys that begin with 0xff are the engine's own, and describe the database.
//
// Each transaction that moves the base writes one key of a ring of RingSize keys. The value has the
// number of the run, the base's LSN, the sequence number of the transaction, and the stats of
// some shards. These are the shards that the run has changed, and in turn a few others. So the
// whole ring holds the present stats of every shard, and a run writes one small key, whatever it
// changes.
const (
	MetaPrefix = 0xff
	RingSize   = 64
	MetaFormat = 1
	// MetaReserve is the space that a transaction keeps free for these keys. It is enough for the
	// longest history and for the stats of all shards, both with their parts.
	MetaReserve      = 96 << 10
	MetaReserveCount = 128
)

// The engine's own keys, apart from the ring.
var (
	ContentKey    = []byte("\xffcontent")  // the content's ID, and the format of all this
	HistoryKey    = []byte("\xffhistory")  // cluster.History
	HorizonsKey   = []byte("\xffhorizons") // horizon and generation of each shard
	WatermarksKey = []byte("\xffmarks")    // the watermarks
	InstallKey    = []byte("\xffmarker")   // an install that has to be finished
	PadPrefix     = []byte("\xffpad")      // of keys that are only ever deleted, to fill a memtable
)

// RingKey returns the key of the ring that a run writes.
func RingKey(run uint64) []byte { return append([]byte("\xffrun"), byte(run%RingSize)) }

// RingEntry is what a run writes into the ring.
type RingEntry struct {
	Run    uint64
	Seq    uint64
	LSN    cluster.LSN
	Shards []RingShard
}

// RingShard holds the stats of one shard in a RingEntry.
type RingShard struct {
	Shard               cluster.Shard
	Changed             cluster.LSN
	Entries, Tombstones int64
}

// Append appends the encoded entry to b.
func (r *RingEntry) Append(b []byte) []byte {
	b = append(b, MetaFormat)
	b = binary.AppendUvarint(b, r.Run)
	b = binary.AppendUvarint(b, r.Seq)
	b = binary.AppendUvarint(b, uint64(r.LSN))
	b = binary.AppendUvarint(b, uint64(len(r.Shards)))
	for _, s := range r.Shards {
		b = append(b, byte(s.Shard))
		b = binary.AppendVarint(b, int64(r.LSN-s.Changed)) // small in most cases
		b = binary.AppendUvarint(b, uint64(s.Entries))
		b = binary.AppendUvarint(b, uint64(s.Tombstones))
	}
	return b
}

// DecodeRing decodes the value of a RingKey.
func DecodeRing(b []byte) (r RingEntry, err error) {
	d := Decoder{Rest: b}
	d.Format()
	r = RingEntry{Run: d.Uint(), Seq: d.Uint(), LSN: cluster.LSN(d.Uint())}
	n := d.Uint()
	if n > cluster.NumShards {
		d.Fail("stats of %d shards", n)
		n = 0
	}
	for range n {
		s := RingShard{Shard: cluster.Shard(d.Byte())}
		s.Changed = r.LSN - cluster.LSN(d.int())
		s.Entries, s.Tombstones = int64(d.Uint()), int64(d.Uint())
		r.Shards = append(r.Shards, s)
	}
	return r, d.End("run")
}
