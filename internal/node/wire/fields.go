package wire

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
)

// PutVersion encodes a version.
func PutVersion(e *codec.Encoder, v cluster.Version) {
	e.ID(v.Group())
	e.U64(uint64(v.Epoch()))
	e.U64(uint64(v.LSN()))
}

// ReadVersion decodes a version.
func ReadVersion(d *codec.Decoder) cluster.Version {
	g := d.ID()
	ep := d.U64()
	l := d.U64()
	return cluster.NewVersion(g, cluster.Epoch(ep), cluster.LSN(l))
}

// ReadSlots decodes a set of slots from its text.
func ReadSlots(d *codec.Decoder) (s cluster.SlotSet) {
	if text := d.Bytes(); len(text) > maxSlotsText || s.UnmarshalText(text) != nil {
		d.Fail("a set of slots")
	}
	return s
}

func putHistory(e *codec.Encoder, h cluster.History) {
	e.B, _ = h.AppendBinary(e.B) // never fails
}

func readHistory(d *codec.Decoder) cluster.History {
	if d.Err != nil {
		return cluster.History{}
	}
	h, rest, err := cluster.DecodeHistory(d.B)
	if err != nil {
		d.Err, d.B = fmt.Errorf("%w: %w", codec.ErrMalformed, err), nil
		return cluster.History{}
	}
	d.B = rest
	return h
}

// maxSlotsText bounds the text of a set of slots.
const maxSlotsText = cluster.NumSlots * len("16383,")
