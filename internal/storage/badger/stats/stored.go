package stats

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// turn is how many shards' stats each run writes in any case.
const turn = cluster.NumShards / layout.RingSize

// Ring returns the entry of the next run, with the stats as they are after the delta.
func (f *Store) Ring(run, seq uint64, lsn cluster.LSN, d *Delta) layout.RingEntry {
	r := layout.RingEntry{
		Run: run, Seq: seq, LSN: lsn, Shards: make([]layout.RingShard, 0, turn+len(d.Used)),
	}
	add := func(s cluster.Shard) {
		sh := f.Shards[s].Stored
		if sd := d.Shards[s]; sd != nil {
			sd.applyStored(&sh)
		}
		r.Shards = append(r.Shards, layout.RingShard{
			Shard: s, Changed: sh.Changed, Entries: sh.Entries, Tombstones: sh.Tombstones,
		})
	}
	first := cluster.Shard(run % layout.RingSize * turn)
	for i := range cluster.Shard(turn) {
		add(first + i)
	}
	for _, s := range d.Used {
		if s-first >= turn {
			add(s)
		}
	}
	return r
}

// AppendHorizons appends the value of HorizonsKey, with the stats as they are after the delta.
func (f *Store) AppendHorizons(b []byte, d *Delta) []byte {
	b = append(b, layout.MetaFormat)
	for i := range f.Shards {
		sh := f.Shards[i].Stored
		if sd := d.Shards[cluster.Shard(i)]; sd != nil {
			sd.applyStored(&sh)
		}
		b = binary.AppendUvarint(b, uint64(sh.Horizon))
		b = binary.AppendUvarint(b, sh.Generation)
	}
	return b
}

// DecodeHorizons takes over the value of layout.HorizonsKey.
func (f *Store) DecodeHorizons(b []byte) error {
	d := layout.Decoder{Rest: b}
	d.Format()
	for i := range f.Shards {
		f.Shards[i].Horizon, f.Shards[i].Generation = cluster.LSN(d.Uint()), d.Uint()
	}
	return d.End("horizons")
}
