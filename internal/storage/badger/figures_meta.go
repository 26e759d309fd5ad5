package badger

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// turn is how many shards' figures each run writes in any case.
const turn = cluster.NumShards / layout.RingSize

// ring returns the entry of the next run, with the figures as they are after the delta.
func (f *figures) ring(run, seq uint64, lsn cluster.LSN, d *delta) layout.RingEntry {
	r := layout.RingEntry{Run: run, Seq: seq, LSN: lsn, Shards: make([]layout.RingShard, 0, turn+len(d.used))}
	add := func(s cluster.Shard) {
		sh := f.shards[s]
		if sd := d.shards[s]; sd != nil {
			sd.kept(&sh)
		}
		r.Shards = append(r.Shards, layout.RingShard{
			Shard: s, Changed: sh.changed, Entries: sh.entries, Tombstones: sh.tombs,
		})
	}
	first := cluster.Shard(run % layout.RingSize * turn)
	for i := range cluster.Shard(turn) {
		add(first + i)
	}
	for _, s := range d.used {
		if s-first >= turn {
			add(s)
		}
	}
	return r
}

// appendHorizons appends the value of HorizonsKey, with the figures as they are after the delta.
func (f *figures) appendHorizons(b []byte, d *delta) []byte {
	b = append(b, layout.MetaFormat)
	for i := range f.shards {
		sh := f.shards[i]
		if sd := d.shards[cluster.Shard(i)]; sd != nil {
			sd.kept(&sh)
		}
		b = binary.AppendUvarint(b, uint64(sh.horizon))
		b = binary.AppendUvarint(b, sh.generation)
	}
	return b
}

func (f *figures) decodeHorizons(b []byte) error {
	d := layout.Decoder{Rest: b}
	d.Format()
	for i := range f.shards {
		f.shards[i].horizon, f.shards[i].generation = cluster.LSN(d.Uint()), d.Uint()
	}
	return d.End("horizons")
}
