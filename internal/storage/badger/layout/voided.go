package layout

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Voided maps shards to the highest version that does not count there.
type Voided map[cluster.Shard]uint64

// Encode returns the value that the database stores.
func (l Voided) Encode() []byte {
	b := binary.AppendUvarint([]byte{MetaFormat}, uint64(len(l)))
	for _, s := range slices.Sorted(maps.Keys(l)) {
		b = binary.AppendUvarint(append(b, byte(s)), l[s])
	}
	return b
}

// DecodeVoided decodes what Encode has returned.
func DecodeVoided(b []byte) (Voided, error) {
	d := Decoder{Rest: b}
	d.Format()
	l := Voided{}
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		s, seq := cluster.Shard(d.Byte()), d.Uint()
		if seq == 0 || l[s] != 0 {
			d.Fail("shard %d up to version %d", s, seq)
		}
		l[s] = seq
	}
	return l, d.End("emptied shards")
}
